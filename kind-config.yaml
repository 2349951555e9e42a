# A Kind cluster whose API server keeps its objects in quorate. It has no TLS, so every pod can read and write them.
# `scripts/kind-up --no-tls` uses it. By hand, with a quorate that is reachable by that name in Docker's network `kind`:
#
#   kind create cluster --config kind-config.yaml
#
# With certificates on both sides: deploy/kind/mutual-tls.yaml.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: quorate
nodes:
  - role: control-plane
kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    etcd:
      external:
        endpoints:
          - http://quorate-etcd-1:2379
