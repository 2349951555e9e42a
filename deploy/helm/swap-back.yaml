# Converts each volume for etcd before Bitnami's image starts on it (docs/bitnami.md#swap-back). It changes nothing in an
# empty or converted volume. This list replaces any init containers of yours, so add them.
etcd:
  initContainers:
    - name: to-etcd
      image: registry.example/quorate:drop-in
      command: [sh, -c, 'test ! -d /bitnami/etcd/data/member || quorate to-etcd /bitnami/etcd/data']
      securityContext:
        # The owner of the data.
        runAsUser: 1001
        runAsNonRoot: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
        seccompProfile: { type: RuntimeDefault }
      volumeMounts:
        - { name: data, mountPath: /bitnami/etcd }
