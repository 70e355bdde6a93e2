# The region's API node: the chain behind HTTP.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
  labels:
    app.kubernetes.io/name: api
    app.kubernetes.io/component: api
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: api
  template:
    metadata:
      labels:
        app.kubernetes.io/name: api
        app.kubernetes.io/component: api
    spec:
      # 15 s for the preStop hook, then time to answer the requests in flight
      terminationGracePeriodSeconds: 30
      shareProcessNamespace: true
      containers:
      - name: api
        image: pghc/pghc
        args: [pghc.cluster.kubernetes.pods, api]
        envFrom:
        - configMapRef:
            name: region
        ports:
        - name: http
          containerPort: 8080
        resources:
          requests:
            cpu: 50m
            memory: 96Mi
          limits:
            memory: 512Mi
        env: # clients outside the pod need this token
        - name: PGHC_API_TOKEN_FILE
          value: /run/secrets/pghc/api-token
        lifecycle:
          preStop:
            sleep:
              seconds: 15 # keep serving until the new pod is ready: a region may have only one
        startupProbe:
          httpGet:
            path: /health/live
            port: http
          periodSeconds: 1
          failureThreshold: 600
        # Alive: the process answers. A restart would not bring back a missing quorum or primary
        livenessProbe:
          httpGet:
            path: /health/live
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        # Ready: it can read from a server of the region
        readinessProbe:
          httpGet:
            path: /health/ready
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - name: settings
          mountPath: /etc/pghc
        - name: secrets
          mountPath: /run/secrets/pghc
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: settings
        configMap:
          name: topology
      - name: secrets
        secret:
          secretName: pghc
          defaultMode: 0440
          items:
          - key: password
            path: password
          - key: zookeeper-password
            path: zookeeper-password
          - key: api-token
            path: api-token
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: api
  labels:
    app.kubernetes.io/name: api
    app.kubernetes.io/component: api
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: api
