# The NetworkPolicy that real clusters share, part of the overlays `cloud` and `clusters`. The overlay `kind` has none: its nodes
# listen only on loopback, and kind would judge each new connection in user space, which adds delays.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- network.yaml
