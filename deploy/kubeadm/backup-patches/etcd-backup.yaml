# Mounts /mnt/backup in the etcd static pod, for a continuous backup to a shared folder (docs/internals/kubeadm-steps.md).
# kubeadm does not remember patches: pass --patches to every kubeadm join and kubeadm upgrade.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  containers:
    - name: etcd
      volumeMounts:
        - name: backup
          mountPath: /mnt/backup
          # The node may mount the shared file system after the pod has started.
          mountPropagation: HostToContainer
  volumes:
    - name: backup
      hostPath:
        path: /mnt/backup
        type: DirectoryOrCreate
