# Joins the region to the mesh: roles, schema, publication, slots for the other regions and subscriptions to them. It keeps what
# exists, so it can run again. A Job cannot be changed, so its name contains a hash of its image, and a new image gets a new Job.
apiVersion: batch/v1
kind: Job
metadata:
  name: setup
  labels:
    app.kubernetes.io/name: setup
    app.kubernetes.io/component: setup
spec:
  backoffLimit: 10
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: setup
        app.kubernetes.io/component: setup
    spec:
      restartPolicy: OnFailure
      containers:
      - name: setup
        image: pghc/pghc
        args: [pghc.cluster.kubernetes.pods, setup]
        envFrom:
        - configMapRef:
            name: region
        resources:
          requests:
            cpu: 50m
            memory: 48Mi
          limits:
            memory: 256Mi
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
          - key: admin-password
            path: admin-password
          - key: password
            path: password
          - key: replicator-password
            path: replicator-password
