# The name of the StatefulSet and of the Service for clients is the first of these. A new name means new, empty volumes.
#   1. fullnameOverride.
#   2. If the value `enabled` is given: <release>-<nameOverride or alias>, or <release> if that contains the second part.
#   3. nameOverride, or the release's name.
# In cases 1 and 2, the chart also sets Helm's standard labels, and applies global.imageRegistry, global.imagePullSecrets,
# global.defaultStorageClass and global.storageClass. `enabled` is for a parent's condition, and must have no default here.
# With `enabled`, the chart also ignores unknown values, which may be the parent's.
fullnameOverride: ''
nameOverride: ''

# The Services, policy and budget select only this store's pods, and not another chart's with the same
# app.kubernetes.io/name. A release from chart 0.6.0 or earlier must first finish one upgrade with false.
strictSelectors: true

# 1, 3 or 5. Three members tolerate one failure, and five tolerate two. An upgrade cannot change the count.
members: 3

image:
  # Replace with your image: docker build -t registry.example/quorate:<appVersion> .
  repository: registry.example/quorate
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: ''
  pullSecrets: []

persistence:
  # false: the data lives only as long as the pod, and a new pod restores the backup. Requires one member and backup.url.
  enabled: true
  # An upgrade cannot change it. Default: the installed size, or 26Gi for a new release, which holds the default quota.
  # `helm template` and Argo CD cannot see an installed size, and default to 20Gi: set it for a new install there.
  size: ''
  # Choose a fast class: every write waits for a disk sync. Default: the cluster's default class.
  storageClass: ''
  # The data directory, as a folder of the volume.
  dataDir: data

# true never bootstraps a cluster: a member without data can only rejoin its peers. For a takeover (docs/bitnami.md).
existingCluster: false
# The headless Service, which is part of the members' URLs. An upgrade cannot change it. Default: <name>-peers.
peerServiceName: ''
# For example cluster.local, which all certificate names then need. Default: the members' URLs end in .svc, which resolves under any domain.
clusterDomain: ''

# The Service for clients.
service:
  type: ClusterIP
  port: 2379
  # 0 lets Kubernetes choose.
  nodePort: 0
  annotations: {}

auth:
  # A Secret with root's password. It turns authentication on, and never changes the password where that is already on.
  secretName: ''
  passwordKey: password
  jwt:
    # A Secret with a private key. Default: simple tokens, which a member forgets when it restarts.
    secretName: ''
    privateKeyKey: jwt-token.pem
    signMethod: RS256
    ttl: 10m

# The chart's NetworkPolicy admits only members to the peer port. Your network plugin must enforce it.
networkPolicy:
  # Who may reach the client port:
  #   namespace  the pods of the release's namespace, and clientsFrom.
  #   listed     only clientsFrom, and what your own policies admit.
  #   anyone     every address, even in a namespace that denies by default.
  # Default: listed with clientsFrom, or else anyone with a password or client certificates. Otherwise you must choose.
  clients: ''
  # The `from` of an ingress rule.
  clientsFrom: []
  # The same for the metrics port, which serves no keys. Default: anyone.
  metricsFrom: []

# Only without persistence. Parallel lets a rollback replace a pod that is not ready. `helm install` chooses it by itself;
# set it for a new install through `helm template` or Argo CD. An upgrade cannot change it.
podManagementPolicy: ''

# Keep this well below the volume's size: the WAL and snapshots use the same volume. 0 selects the server's default.
quotaBytes: 8589934592
# How long history is kept. '' turns automatic compaction off, for clients that compact by themselves.
compactionRetention: 8h
# Whether the leader compacts sooner when history nearly fills the store. It keeps the last five minutes. auto turns it
# on for a new cluster with a compactionRetention, and keeps an installed one's choice. Under `helm template`, auto is off.
earlyCompaction: auto

tls:
  # A Secret with tls.crt, tls.key and ca.crt, for clients and peers. An upgrade cannot turn TLS on or off.
  secretName: ''
  # Whether clients must present a certificate of ca.crt.
  requireClientCertificate: true
  # The Secret's keys.
  files: { cert: tls.crt, key: tls.key, ca: ca.crt }
  peer:
    # mutual, auto (self-signed, and not verified) or plaintext. Default: mutual with a Secret, and otherwise plaintext.
    mode: ''
    # Default: those of the clients.
    secretName: ''
    files: {}

backup:
  # s3://bucket/path, or file:///path on a volume in extraVolumes that all members share. A single member restores it when it has no data.
  # The chart creates that member's folder for a first install, except on a hostPath, which might be a bare mount point.
  url: ''
  # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. Or give the service account a role.
  credentialsSecret: ''
  # A Secret whose key backup.key encrypts the backup.
  keySecret: ''

# true stops all members and keeps their volumes.
stopped: false
# Converts every volume to etcd's layout. Requires that the members are stopped.
toEtcd: false
restore:
  # Restores the backup to every volume, as a new cluster with this token. Requires that the members are stopped.
  token: ''
  # For example [--at-time=2026-12-17T17:45:00Z]. Default: the newest state.
  extraArgs: []

# Lets maintenance evict only one member at a time. A single member gets no budget, because it would block every drain.
disruptionBudget: true
# Keeps the members on different nodes: true, preferred or false. Losing a node with two members loses quorum.
antiAffinity: true
# A podAntiAffinity here replaces that of antiAffinity.
affinity: {}
# Default: across zones where possible, unless antiAffinity is false. An item without a labelSelector selects the members.
topologySpreadConstraints: []

# These fields replace the chart's, which run as user and group 65532 and meet the Pod Security level `restricted`.
podSecurityContext: {}
containerSecurityContext: {}
# true leaves the user and the groups to the platform, as OpenShift requires.
arbitraryUser: false

# These need the Prometheus operator.
monitoring:
  serviceMonitor: false
  alertRules: false
  # A ConfigMap for Grafana's sidecar. One release per Grafana is enough.
  dashboard: false
  # The labels by which your Prometheus and Grafana select these.
  labels: {}

resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 2Gi }

# For every object and pod. No label can replace app.kubernetes.io/name or quorate/store, which select the members.
commonLabels: {}
podLabels: {}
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
