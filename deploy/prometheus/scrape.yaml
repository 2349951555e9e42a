# For prometheus.yml. The names of the metrics are etcd's, so etcd's own alert rules and dashboard serve as they are:
# https://github.com/etcd-io/etcd/tree/main/contrib/mixin (mixin.libsonnet; jsonnet makes the rules file of it). They look for jobs
# whose name contains "etcd".
rule_files:
  - etcd-mixin-rules.yaml
  - quorate-rules.yaml
scrape_configs:
  # Members on machines.
  - job_name: quorate-etcd
    static_configs:
      - targets: ['10.0.0.11:2381', '10.0.0.12:2381', '10.0.0.13:2381']
  # The pods of deploy/kubernetes/statefulset.yaml.
  - job_name: quorate-etcd-pods
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
        regex: quorate;metrics
        action: keep
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: pod
