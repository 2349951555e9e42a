# Runs the etcd static pod as root. The image's default user cannot read kubeadm's keys or data directory.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  securityContext:
    runAsUser: 0
    runAsGroup: 0
