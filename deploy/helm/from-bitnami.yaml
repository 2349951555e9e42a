# Takes over Bitnami's etcd chart with its defaults, as the dependency `etcd` of the release `shop` (docs/bitnami.md).
# Compare each value with `kubectl get statefulset/shop-etcd -o yaml`. For a release without a parent, omit the key `etcd`.
etcd:
  enabled: true
  # The empty tag replaces the parent's, which is etcd's.
  image: { repository: registry.example/quorate, tag: '' }

  # The volumes hold the members' names and URLs, so these must not change.
  fullnameOverride: shop-etcd
  members: 3
  peerServiceName: shop-etcd-headless
  clusterDomain: cluster.local

  # A member that finds no data does not start an empty store. Set it to false once all members serve: from then on, the
  # bootstrap record does the same, and lets a single member restore its backup.
  existingCluster: true
  persistence:
    # Bitnami mounts the volume at /bitnami/etcd, and keeps the data in /bitnami/etcd/data.
    dataDir: data
    # Only for a claim that replaces a lost one. The existing claims keep their size and class.
    size: 8Gi
  podSecurityContext: { runAsUser: 1001, runAsGroup: 1001, fsGroup: 1001 }
  # Two volumes may be bound to one node.
  antiAffinity: preferred

  # etcd's defaults, which differ from this chart's.
  quotaBytes: 2147483648
  compactionRetention: ''
  # For autoCompactionMode=revision:
  # extraArgs: [--auto-compaction-mode=revision, --auto-compaction-retention=1000]

  auth:
    # If auth.rbac.create was false, omit this, which would turn authentication on, and set networkPolicy.clients.
    secretName: shop-etcd
    passwordKey: etcd-root-password
    # Omit this for simple tokens.
    jwt: { secretName: shop-etcd-jwt-token, signMethod: RS256, ttl: 10m }

  # With secureTransport. The peers' mode is plaintext without auth.peer.secureTransport, and auto with useAutoTLS.
  # tls:
  #   secretName: <auth.client.existingSecret>
  #   requireClientCertificate: <auth.client.enableAuthentication>
  #   files: { cert: cert.pem, key: key.pem, ca: ca.crt }
  #   peer: { mode: mutual, secretName: <auth.peer.existingSecret> }
