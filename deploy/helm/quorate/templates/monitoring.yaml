{{- $name := include "quorate.name" . }}
{{- $labels := merge (include "quorate.selector" . | fromYaml) .Values.monitoring.labels (include "quorate.labels" . | fromYaml) | toJson }}
{{- if .Values.monitoring.serviceMonitor }}
---
# The Service's name becomes the job label, in which etcd's alert rules expect "etcd".
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-etcd-metrics
  labels: {{ set (include "quorate.labels" . | fromYaml) "app.kubernetes.io/component" "metrics" | toJson }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "quorate.members" . }}
  ports:
    - { name: metrics, port: 2381 }
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }}, app.kubernetes.io/component: metrics }
  endpoints:
    - port: metrics
{{- end }}
{{- if .Values.monitoring.alertRules }}
{{- /* Restricts each metric to this release's pods, so that several releases do not raise the same alert. */}}
{{- $scoped := printf "${1}{namespace=%q,pod=~\"%s-[0-9]+\"}" .Release.Namespace $name }}
{{- $rules := .Files.Get "files/quorate-rules.yaml" | fromYaml }}
{{- range $rules.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll "\\b((?:quorate|etcd|process)_[a-z_]+)" .expr $scoped | replace "}{" ",") }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
# Grafana's sidecar loads the ConfigMaps that have this label.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{ merge ($labels | fromJson) (dict "grafana_dashboard" "1") | toJson }}
data:
  quorate.json: {{ .Files.Get "files/grafana.json" | fromJson | toJson | quote }}
{{- end }}
