# All pods of a region may connect to each other. The overlays allow what else is needed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: region
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector: {}
  egress:
  - to:
    - podSelector: {}
  - to: # the names of Services
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
    ports:
    - protocol: UDP
      port: 53
    - protocol: TCP
      port: 53
