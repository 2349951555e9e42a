# A control plane that uses three quorate members on dedicated machines (see deploy/systemd):
#
#   kubeadm init --config external-etcd.yaml
#
# kubeadm does not generate the files below. Provide quorate's CA and a client certificate that quorate trusts.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: api.example:6443
etcd:
  external:
    endpoints:
      - https://10.0.0.11:2379
      - https://10.0.0.12:2379
      - https://10.0.0.13:2379
    caFile: /etc/kubernetes/pki/etcd/ca.crt
    certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
    keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
