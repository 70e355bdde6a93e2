# One region: the boxes of the picture, without the region's name. pghc/cluster/kubernetes/manifests adds, for each region of the
# topology, its namespace, its settings and the names under which it knows every server of the world.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- primary.yaml
- replica.yaml
- zookeeper.yaml
- api.yaml
- setup.yaml
