{{- $name := include "quorate.name" . }}
{{- $labels := include "quorate.labels" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $hasVolume := .Values.persistence.enabled }}
{{- $folder := include "quorate.folderToCreate" . }}
{{- $isAlone := eq (int .Values.members) 1 -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  {{- with .Values.restore.token }}
  # Argo CD leaves hooks out of its diff. Without this change, it would not sync and would skip the restore Jobs.
  annotations: { quorate/restore-token: {{ quote . }} }
  {{- end }}
  {{- if .Values.toEtcd }}
  annotations: { quorate/to-etcd: 'true' }
  {{- end }}
spec:
  serviceName: {{ if $hasVolume }}{{ include "quorate.peerService" . }}{{ else }}{{ $name }}{{ end }}
  # Changing this does not change the cluster's membership; see docs/helm.md.
  replicas: {{ .Values.stopped | ternary 0 .Values.members }}
  {{- if $hasVolume }}
  # A member becomes ready only with a quorum, so the pods must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- else if eq (include "quorate.podManagementPolicy" .) "Parallel" }}
  # The default policy never replaces a pod that is not ready, even in a rollback.
  podManagementPolicy: Parallel
  {{- end }}
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{ include "quorate.selector" . }}
  template:
    metadata:
      labels:
        {{- merge (include "quorate.selector" . | fromYaml) (dict "quorate/store" $name) (.Values.podLabels | default dict) (fromYaml $labels) | toYaml | nindent 8 }}
      annotations:
        {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "quorate-tmp" }}
        {{- merge (dict) .Values.podAnnotations $evictable (dict "prometheus.io/scrape" "true" "prometheus.io/port" "2381") | toYaml | nindent 8 }}
    spec:
      # Covers the preStop hook, a leadership transfer, and the 20 s in which a single member finishes its backup.
      terminationGracePeriodSeconds: 40
      {{- include "quorate.pod" . | nindent 6 }}
      {{- with include "quorate.placement" . | trim }}
      {{- nindent 6 . }}
      {{- end }}
      {{- if $folder }}
      initContainers:
        # An empty bootstrap record proves a first install. Later, a missing folder is a lost backup. The image has no shell.
        - name: create-backup-folder
          command:
            - node
            - --eval
            - |
              const hasRun = fs.readdirSync('.').some((name) => !name.startsWith('..'));
              // The member decides whether it can start without the folder.
              if (!hasRun) fs.promises.mkdir(process.argv[1], { recursive: true, mode: 0o700 }).catch(console.error);
            - {{ quote $folder }}
          workingDir: /etc/quorate/bootstrap
          {{- include "quorate.container" . | nindent 10 }}
            - { name: quorate-bootstrap, mountPath: /etc/quorate/bootstrap, readOnly: true }
      {{- end }}
      containers:
        - name: quorate
          args:
            - --data-dir={{ include "quorate.dataDir" . }}
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if $hasVolume }}
            {{- $pod := list . "$(POD_NAME)" }}
            - --name=$(POD_NAME)
            - --advertise-client-urls={{ $scheme }}://{{ include "quorate.podHost" $pod }}:2379
            - --listen-peer-urls={{ include "quorate.peerScheme" . }}://0.0.0.0:2380
            - --initial-advertise-peer-urls={{ include "quorate.peerUrl" $pod }}
            - --initial-cluster={{ include "quorate.initialCluster" . }}
            - --initial-cluster-token={{ $name }}-$(NAMESPACE)
            {{- if .Values.existingCluster }}
            - --initial-cluster-state=existing
            {{- end }}
            {{- else }}
            - --advertise-client-urls={{ $scheme }}://{{ $name }}:{{ include "quorate.servicePort" . }}
            {{- end }}
            - --bootstrap-configmap={{ $name }}-bootstrap
            {{- with int64 .Values.quotaBytes }}
            - --quota-backend-bytes={{ . }}
            {{- end }}
            {{- with .Values.compactionRetention }}
            - --auto-compaction-mode=periodic
            - {{ print "--auto-compaction-retention=" . | quote }}
            {{- end }}
            {{- if include "quorate.earlyCompaction" . }}
            - --early-compaction
            {{- end }}
            {{- with include "quorate.securityArgs" . | trim }}
            {{- nindent 12 . }}
            {{- end }}
            {{- with .Values.backup.url }}
            - {{ print "--backup-to=" . | quote }}
            {{- if $isAlone }}
            - {{ print "--restore-from=" . | quote }}
            {{- end }}
            {{- if $.Values.backup.keySecret }}
            - --backup-key-file=/etc/quorate/backup/backup.key
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "quorate.container" . | nindent 10 }}
          ports:
            - { name: client, containerPort: 2379 }
            {{- if $hasVolume }}
            - { name: peer, containerPort: 2380 }
            {{- end }}
            - { name: metrics, containerPort: 2381 }
          {{- if not $isAlone }}
          lifecycle:
            # The member serves until all nodes have removed it from the Service. A connection to a pod that is gone would hang.
            preStop: { sleep: { seconds: 5 } }
          {{- end }}
          # These probes use /livez, not /readyz: restarting a member that lacks quorum does not help. A restore may take ten minutes.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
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
      {{- with include "quorate.volumes" . | trim }}
      volumes:
        {{- nindent 8 . }}
        {{- if $folder }}
        # A member with data starts without the record.
        - { name: quorate-bootstrap, configMap: { name: {{ $name }}-bootstrap, optional: true } }
        {{- end }}
      {{- end }}
  {{- if $hasVolume }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # Set storageClassName to a fast class: every write waits for a disk sync.
        {{- with include "quorate.storageClass" . }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ include "quorate.volumeSize" . | quote }} }
  {{- end }}
