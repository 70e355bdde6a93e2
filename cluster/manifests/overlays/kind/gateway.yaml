# The region's gateway to the wide area network. For each server of another region, this namespace has a Service with the server's
# name, which leads to a port of the gateway. The gateway adds the delays of the topology, and `pghc fault` can cut or slow a link.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  labels:
    app.kubernetes.io/name: gateway
    app.kubernetes.io/component: gateway
spec:
  replicas: 1 # one process has to know all cuts and delays
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: gateway
        app.kubernetes.io/component: gateway
    spec:
      containers:
      - name: gateway
        image: pghc/pghc
        args: [pghc.cluster.kubernetes.pods, gateway]
        envFrom:
        - configMapRef:
            name: region
        ports:
        - name: control
          containerPort: 9000
        resources:
          requests:
            cpu: 50m
            memory: 48Mi
          limits:
            memory: 384Mi # a window of 4 MiB for each direction of a connection
        # Answers from the loop that carries the bytes: no answer means that no byte passes
        startupProbe:
          httpGet:
            path: /health
            port: control
          periodSeconds: 1
          failureThreshold: 600
        livenessProbe:
          httpGet:
            path: /health
            port: control
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet:
            path: /health
            port: control
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - name: settings
          mountPath: /etc/pghc
        - name: secrets
          mountPath: /run/secrets/pghc
      volumes:
      - name: settings
        configMap:
          name: topology
      - name: secrets
        secret:
          secretName: pghc
          defaultMode: 0440
          items:
          - key: gateway-token
            path: gateway-token
