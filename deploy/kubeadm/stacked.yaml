# Runs quorate as kubeadm's etcd static pod: kubeadm init --config stacked.yaml
# kubeadm pulls <imageRepository>/etcd:<imageTag>, so tag the image to match:
#
#   docker build --target kubeadm -t registry.example/quorate/etcd:3.7.4-0 .
#
# That target runs as root, because root owns kubeadm's keys and /var/lib/etcd. To use the default image, apply patches/etcd.yaml
# with kubeadm init --patches, or with patches.directory in the InitConfiguration.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
etcd:
  local:
    dataDir: /var/lib/etcd
    imageRepository: registry.example/quorate
    imageTag: 3.7.4-0
