# /etc/quorate/quorate.yaml for the first of three members. With a configuration file, flags and ETCD_ variables are ignored.
name: q1
data-dir: /var/lib/quorate/data

listen-client-urls: https://10.0.0.11:2379,https://127.0.0.1:2379
advertise-client-urls: https://10.0.0.11:2379
listen-peer-urls: https://10.0.0.11:2380
initial-advertise-peer-urls: https://10.0.0.11:2380
initial-cluster: q1=https://10.0.0.11:2380,q2=https://10.0.0.12:2380,q3=https://10.0.0.13:2380
initial-cluster-token: control-plane
# Change this to `existing` once the cluster runs. Otherwise members that lose their disks may start an empty cluster.
initial-cluster-state: new
# Serves health checks and metrics without TLS or a login; with enable-ui, also the lists of members and backups.
# The first URL is for Prometheus on another machine: restrict it with a firewall, or remove it.
listen-metrics-urls: http://10.0.0.11:2381,http://127.0.0.1:2381

client-transport-security:
  cert-file: /etc/quorate/pki/server.crt
  key-file: /etc/quorate/pki/server.key
  client-cert-auth: true
  trusted-ca-file: /etc/quorate/pki/ca.crt
peer-transport-security:
  cert-file: /etc/quorate/pki/peer.crt
  key-file: /etc/quorate/pki/peer.key
  client-cert-auth: true
  trusted-ca-file: /etc/quorate/pki/ca.crt

# 8 GiB. The volume needs three times that, plus 1 GB.
quota-backend-bytes: 8589934592
# Without compaction, history fills the quota. kube-apiserver compacts sooner, so these two do not affect it.
auto-compaction-mode: periodic
auto-compaction-retention: 8h
# 5 s, in nanoseconds. kubeadm uses the same value.
watch-progress-notify-interval: 5000000000
