{{/*
`helm upgrade --reuse-values` takes its defaults from the installed chart. A value that an earlier chart lacked may
therefore be absent: read it as `(.Values.a).b`, and repeat its default here.
*/}}

{{/*
The policy of a member without a volume. The field is immutable, so Parallel is chosen only for a StatefulSet that is
known to be new. Under `helm template`, even the lookup of a list returns nothing.
*/}}
{{- define "quorate.podManagementPolicy" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) }}
{{- if .Values.podManagementPolicy }}{{ .Values.podManagementPolicy }}
{{- else if $installed }}{{ $installed.spec.podManagementPolicy }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}Parallel
{{- end }}
{{- end }}

{{/* Not empty if it is on. An upgrade never shortens the history that a cluster keeps. */}}
{{- define "quorate.earlyCompaction" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) }}
{{- if kindIs "bool" .Values.earlyCompaction }}{{ ternary "on" "" .Values.earlyCompaction }}
{{- else if not .Values.compactionRetention }}
{{- else if $installed }}
{{- range $installed.spec.template.spec.containers }}{{ if has "--early-compaction" (.args | default list) }}on{{ end }}{{ end }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}on
{{- end }}
{{- end }}

{{/* Immutable. A StatefulSet that cannot be looked up may have the default size of 0.4.0. */}}
{{- define "quorate.volumeSize" -}}
{{- $claims := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) | dig "spec" "volumeClaimTemplates" list }}
{{- if .Values.persistence.size }}{{ .Values.persistence.size }}
{{- else if $claims }}{{ (first $claims).spec.resources.requests.storage }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}26Gi
{{- else }}20Gi
{{- end }}
{{- end }}

{{/* Immutable too, so a global class applies only to a new StatefulSet. */}}
{{- define "quorate.storageClass" -}}
{{- $global := include "quorate.global" . | fromJson }}
{{- $class := $global.storageClass | default $global.defaultStorageClass }}
{{- $claims := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) | dig "spec" "volumeClaimTemplates" list }}
{{- if and $class $claims }}{{ $class = (first $claims).spec.storageClassName }}{{ end }}
{{- .Values.persistence.storageClass | default $class | default "" }}
{{- end }}

{{/* A member's affinity and topology spread. */}}
{{- define "quorate.placement" -}}
{{- $members := dict "labelSelector" (dict "matchLabels" (include "quorate.members" . | fromYaml)) }}
{{- $affinity := dict }}
{{- $spread := .Values.topologySpreadConstraints }}
{{- if and .Values.antiAffinity (gt (int .Values.members) 1) }}
{{- $term := merge (dict "topologyKey" "kubernetes.io/hostname") $members }}
{{- $rule := dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) }}
{{- if eq (toString .Values.antiAffinity) "preferred" }}
{{- $rule = dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
{{- end }}
{{- $affinity = dict "podAntiAffinity" $rule }}
{{- $spread = $spread | default (list (dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway")) }}
{{- end }}
{{- if or $affinity .Values.affinity }}
affinity:
  {{- include "quorate.overlay" (list $affinity .Values.affinity) | nindent 2 }}
{{- end }}
{{- with $spread }}
topologySpreadConstraints:
  {{- range . }}
  - {{ include "quorate.overlay" (list (deepCopy $members) .) | indent 4 | trim }}
  {{- end }}
{{- end }}
{{- end }}

{{/* What all pods share, up to their containers. */}}
{{- define "quorate.pod" -}}
{{- $pullSecrets := list }}
{{- range concat (.Values.image.pullSecrets | default list) ((include "quorate.global" . | fromJson).imagePullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) | uniq }}
{{- end -}}
serviceAccountName: {{ include "quorate.name" . }}
automountServiceAccountToken: true
securityContext:
  {{- include "quorate.podSecurityContext" . | nindent 2 }}
{{- range $field, $value := dict "imagePullSecrets" $pullSecrets "priorityClassName" .Values.priorityClassName "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The same for a pod that runs once. */}}
{{- define "quorate.taskPod" -}}
restartPolicy: Never
{{ include "quorate.pod" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity: { nodeAffinity: {{ toJson . }} }
{{- end }}
{{- end }}

{{/* A global registry replaces the repository's host. */}}
{{- define "quorate.image" -}}
{{- $repository := .Values.image.repository }}
{{- with (include "quorate.global" . | fromJson).imageRegistry }}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") }}
{{- end -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{/* What the containers on a member's volume share. */}}
{{- define "quorate.container" -}}
{{ include "quorate.image" . }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: NAMESPACE
    valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
  {{- if not .Values.persistence.enabled }}
  # The kubelet evicts the pod, with its data, beyond this limit. A LimitRange may set it too.
  - name: ETCD_EPHEMERAL_STORAGE_BYTES
    valueFrom: { resourceFieldRef: { resource: limits.ephemeral-storage, divisor: '1' } }
  {{- end }}
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.backup.credentialsSecret }}
envFrom:
  - secretRef: { name: {{ quote . }} }
{{- end }}
resources: {{ toJson .Values.resources }}
securityContext:
  {{- include "quorate.containerSecurityContext" . | nindent 2 }}
volumeMounts:
  - { name: data, mountPath: /var/lib/quorate }
  {{- if not (include "quorate.ownTmp" .) }}
  - { name: quorate-tmp, mountPath: /tmp }
  {{- end }}
  {{- range include "quorate.securityVolumes" . | fromYamlArray }}
  - { name: {{ .name }}, mountPath: /etc/quorate/{{ .name }}, readOnly: true }
  {{- end }}
  {{- if .Values.backup.keySecret }}
  - { name: backup-key, mountPath: /etc/quorate/backup, readOnly: true }
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* Not empty if the user mounts /tmp. Commands such as `undo --from` need it, and the root is read-only. */}}
{{- define "quorate.ownTmp" -}}
{{- range .Values.extraVolumeMounts }}{{ if eq (clean .mountPath) "/tmp" }}true{{ end }}{{ end }}
{{- end }}

{{/* List items: all volumes except a claim. */}}
{{- define "quorate.volumes" -}}
{{- if not .Values.persistence.enabled }}
- { name: data, emptyDir: {} }
{{- end }}
{{- if not (include "quorate.ownTmp" .) }}
- { name: quorate-tmp, emptyDir: {} }
{{- end }}
{{- include "quorate.securityVolumes" . }}
{{- with .Values.backup.keySecret }}
- { name: backup-key, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}
