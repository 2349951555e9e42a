# kind-config.yaml with mutual TLS between the API server and quorate. `scripts/kind-up` generates the certificates in
# .cache/kind/quorate/api-server. Host paths are relative to the directory in which kind runs.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: quorate
nodes:
  - role: control-plane
    extraMounts:
      - hostPath: .cache/kind/quorate/api-server/ca.crt
        containerPath: /etc/kubernetes/pki/etcd/ca.crt
        readOnly: true
      - hostPath: .cache/kind/quorate/api-server/client.crt
        containerPath: /etc/kubernetes/pki/apiserver-etcd-client.crt
        readOnly: true
      - hostPath: .cache/kind/quorate/api-server/client.key
        containerPath: /etc/kubernetes/pki/apiserver-etcd-client.key
        readOnly: true
kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    etcd:
      external:
        endpoints:
          - https://quorate-etcd-1:2379
        caFile: /etc/kubernetes/pki/etcd/ca.crt
        certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
        keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
