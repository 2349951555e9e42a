# Runs quorate as kubeadm's etcd static pod: kubeadm init --config stacked.yaml --upload-certs
# kubeadm pulls <imageRepository>/etcd:<imageTag>, so tag the image to match:
#
#   docker build --target kubeadm -t registry.example/quorate/etcd:3.7.4-0 .
#
# That target runs as root, because root owns kubeadm's keys and /var/lib/etcd. For the default image, see use-patches.yaml.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# The API servers' load balancer. Without it, no further control-plane node can join.
controlPlaneEndpoint: api.example:6443
etcd:
  local:
    dataDir: /var/lib/etcd
    imageRepository: registry.example/quorate
    imageTag: 3.7.4-0
