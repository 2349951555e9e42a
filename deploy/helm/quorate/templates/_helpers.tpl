{{- define "quorate.name" -}}
{{ .Values.nameOverride | default .Release.Name }}
{{- end }}

{{- define "quorate.labels" -}}
{ app.kubernetes.io/name: {{ include "quorate.name" . }} }
{{- end }}

{{- define "quorate.scheme" -}}
{{ .Values.tls.secretName | empty | ternary "http" "https" }}
{{- end }}

{{/* The URL of a pod without its port. Takes the chart's context and the pod's name. */}}
{{- define "quorate.podUrl" -}}
{{- $chart := first . -}}
{{ include "quorate.scheme" $chart }}://{{ last . }}.{{ include "quorate.name" $chart }}-peers.$(NAMESPACE).svc
{{- end }}

{{- define "quorate.initialCluster" -}}
{{- range $ordinal := until (int .Values.members) }}
{{- $pod := printf "%s-%d" (include "quorate.name" $) $ordinal }}
{{- if $ordinal }},{{ end }}{{ $pod }}={{ include "quorate.podUrl" (list $ $pod) }}:2380
{{- end }}
{{- end }}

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

{{/* Immutable too. A StatefulSet that cannot be looked up may have the default size of 0.4.0. */}}
{{- define "quorate.volumeSize" -}}
{{- $claims := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) | dig "spec" "volumeClaimTemplates" list }}
{{- if .Values.persistence.size }}{{ .Values.persistence.size }}
{{- else if $claims }}{{ (first $claims).spec.resources.requests.storage }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}26Gi
{{- else }}20Gi
{{- end }}
{{- end }}

{{/* What the members and the restore Jobs share, up to their containers. */}}
{{- define "quorate.pod" -}}
serviceAccountName: {{ include "quorate.name" . }}
automountServiceAccountToken: true
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- range $field, $value := dict "imagePullSecrets" .Values.image.pullSecrets "priorityClassName" .Values.priorityClassName "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* What all containers share. */}}
{{- define "quorate.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: NAMESPACE
    valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.backup.credentialsSecret }}
envFrom:
  - secretRef: { name: {{ quote . }} }
{{- end }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: data, mountPath: /var/lib/quorate }
  {{- if not (include "quorate.ownTmp" .) }}
  - { name: quorate-tmp, mountPath: /tmp }
  {{- end }}
  {{- if .Values.tls.secretName }}
  - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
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
{{- with .Values.tls.secretName }}
- { name: tls, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- with .Values.backup.keySecret }}
- { name: backup-key, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}
