# The region's server of the ZooKeeper ensemble. Its peers are the servers of the other regions, behind the gateway.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zookeeper
  labels:
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
spec:
  serviceName: zookeeper
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: zookeeper
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zookeeper
        app.kubernetes.io/component: zookeeper
    spec:
      shareProcessNamespace: true
      containers:
      - name: zookeeper
        image: pghc/zookeeper
        envFrom:
        - configMapRef:
            name: region
        env:
        - name: MEMORY # the limit below, in MiB: the server's settings follow it
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
              divisor: 1Mi
        ports:
        - name: client
          containerPort: 2181
        - name: peer
          containerPort: 2888
        - name: election
          containerPort: 3888
        resources:
          requests:
            cpu: 50m
            memory: 96Mi
          limits:
            memory: 512Mi # half of it is the heap, see pghc.cluster.settings
        startupProbe:
          tcpSocket:
            port: client
          periodSeconds: 1
          failureThreshold: 600
        # Alive: it answers, with or without a quorum. A restart would not bring back a quorum
        livenessProbe:
          exec:
            command:
            - bash
            - -c
            - exec 3<>/dev/tcp/127.0.0.1/2181 && echo ruok >&3 && read -rt 3 -N 4 answer <&3; test "$answer" = imok
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 3
        # Ready: it is part of a quorum. The probe waits for an election, which is shorter than the time until the next probe
        readinessProbe:
          exec:
            command:
            - bash
            - -c
            - until { echo srvr >&3 && timeout 3 grep -q '^Mode:' <&3; } 3<>/dev/tcp/127.0.0.1/2181; do ((SECONDS < 6)) || exit 1; sleep 0.5; done
          periodSeconds: 10
          timeoutSeconds: 10
        volumeMounts:
        - name: data
          mountPath: /var/lib/pghc
        - name: settings
          mountPath: /etc/pghc
        - name: state
          mountPath: /run/state
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: settings
        configMap:
          name: zookeeper
      - name: state
        configMap:
          name: state
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 1Gi
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper
  labels:
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: zookeeper
  ports:
  - name: client
    port: 2181
    targetPort: client
