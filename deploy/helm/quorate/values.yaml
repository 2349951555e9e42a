# The name of the StatefulSet and of the Service for clients. Default: the release's name.
nameOverride: ''

# 1, 3 or 5. Three members tolerate one failure, and five tolerate two. An upgrade cannot change the count.
members: 3

image:
  # Replace with your image: docker build -t registry.example/quorate:<appVersion> .
  repository: registry.example/quorate
  # Default: the chart's appVersion.
  tag: ''
  pullSecrets: []

persistence:
  # false: the data lives only as long as the pod, and a new pod restores the backup. Requires one member and backup.url.
  enabled: true
  # An upgrade cannot change it. Default: the installed size, or 26Gi for a new release, which holds the default quota.
  # `helm template` and Argo CD cannot see an installed size, and default to 20Gi: set it for a new install there.
  size: ''
  # Choose a fast class: every write waits for a disk sync. Default: the cluster's default class.
  storageClass: ''

# Only without persistence. Parallel lets a rollback replace a pod that is not ready. `helm install` chooses it by itself;
# set it for a new install through `helm template` or Argo CD. An upgrade cannot change it.
podManagementPolicy: ''

# Keep this well below the volume's size: the WAL and snapshots use the same volume. 0 selects the server's default.
quotaBytes: 8589934592
# How long history is kept. '' turns automatic compaction off, for clients that compact by themselves.
compactionRetention: 8h

tls:
  # A Secret with tls.crt, tls.key and ca.crt, for clients and peers. An upgrade cannot turn TLS on or off.
  secretName: ''
  # Whether clients must present a certificate of ca.crt. Peers always must.
  requireClientCertificate: true

backup:
  # s3://bucket/path, or file:///path on a volume in extraVolumes that all members share. A single member restores it when it has no data.
  url: ''
  # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. Or give the service account a role.
  credentialsSecret: ''
  # A Secret whose key backup.key encrypts the backup.
  keySecret: ''

# true stops all members and keeps their volumes.
stopped: false
restore:
  # Restores the backup to every volume, as a new cluster with this token. Requires that the members are stopped.
  token: ''
  # For example [--at-time=2026-12-17T17:45:00Z]. Default: the newest state.
  extraArgs: []

# Lets maintenance evict only one member at a time. A single member gets no budget, because it would block every drain.
disruptionBudget: true
# Keeps the members on different nodes. false is for tests: losing a node with two members loses quorum.
antiAffinity: true

# These need the Prometheus operator.
monitoring:
  serviceMonitor: false
  alertRules: false
  # The labels by which your Prometheus selects both.
  labels: {}

resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 2Gi }

serviceAccountAnnotations: {}
podAnnotations: {}
priorityClassName: ''
nodeSelector: {}
tolerations: []
# More flags of the server (docs/flags.md).
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
