---
# Append this to stacked.yaml to run the default image in the etcd static pod. The path is relative to the directory in which
# kubeadm runs. kubeadm does not remember it: pass --patches to every kubeadm join and kubeadm upgrade.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
patches:
  directory: deploy/kubeadm/patches
