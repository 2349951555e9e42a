# Three members on three nodes, each with its own volume: kubectl apply -n <namespace> -f statefulset.yaml
# Applications connect to http://quorate:2379. This example uses no TLS; see docs/security.md to enable it.
apiVersion: v1
kind: Service
metadata:
  name: quorate-peers
  labels: { app.kubernetes.io/name: quorate }
spec:
  # Each pod needs a DNS name before it is ready, because members become ready only after they reach each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: quorate }
  ports:
    - { name: peer, port: 2380 }
    - { name: client, port: 2379 }
---
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate }
spec:
  selector: { app.kubernetes.io/name: quorate }
  ports:
    - { name: client, port: 2379 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate }
spec:
  serviceName: quorate-peers
  # Changing this does not change the cluster's membership; see docs/kubernetes.md.
  replicas: 3
  # A single member has no quorum, so the pods must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: { app.kubernetes.io/name: quorate }
  template:
    metadata:
      labels: { app.kubernetes.io/name: quorate }
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '2381'
    spec:
      # Ample time for a leadership transfer and a clean shutdown.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # Losing a node with two members would lose quorum.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: quorate }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: quorate }
      containers:
        - name: quorate
          # Replace with your image: docker build -t registry.example/quorate:0.2.0 .
          image: registry.example/quorate:0.2.0
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/quorate/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).quorate-peers.$(NAMESPACE).svc:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD_NAME).quorate-peers.$(NAMESPACE).svc:2380
            - --initial-cluster=quorate-0=http://quorate-0.quorate-peers.$(NAMESPACE).svc:2380,quorate-1=http://quorate-1.quorate-peers.$(NAMESPACE).svc:2380,quorate-2=http://quorate-2.quorate-peers.$(NAMESPACE).svc:2380
            - --initial-cluster-token=quorate-$(NAMESPACE)
            - --listen-metrics-urls=http://0.0.0.0:2381
            # Keep this well below the volume's size: the WAL and snapshots use the same volume.
            - --quota-backend-bytes=8589934592
            - --auto-compaction-mode=periodic
            - --auto-compaction-retention=8h
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # These probes use /livez, not /readyz: restarting a member that lacks quorum does not help.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # Set storageClassName to a fast class: every write waits for a disk sync.
        resources:
          requests: { storage: 20Gi }
