{{/*
Not empty if the release follows Helm's conventions for names, labels and `global`. Charts up to 0.5.0 refused both
values, so their releases keep their names, and thus their volumes, even where `lookup` sees nothing.
*/}}
{{- define "quorate.isConventional" -}}
{{ if or .Values.fullnameOverride (hasKey .Values "enabled") }}true{{ end }}
{{- end }}

{{- define "quorate.global" -}}
{{ and (include "quorate.isConventional" .) .Values.global | default dict | toJson }}
{{- end }}

{{- define "quorate.name" -}}
{{- $suffix := .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" }}
{{- if .Values.fullnameOverride }}{{ .Values.fullnameOverride }}
{{- else if not (include "quorate.isConventional" .) }}{{ .Values.nameOverride | default .Release.Name }}
{{- else if contains $suffix .Release.Name }}{{ .Release.Name }}
{{- else }}{{ .Release.Name }}-{{ $suffix }}
{{- end }}
{{- end }}

{{/* The chart's place below its parent, which distinguishes two stores of one release. Empty without a parent. */}}
{{- define "quorate.dependency" -}}
{{ dir .Template.BasePath | splitList "/charts/" | rest | join "/" }}
{{- end }}

{{/* The StatefulSet's selector, which is immutable. With the chart's name, a release called quorate would select other stores' pods. */}}
{{- define "quorate.selector" -}}
{ app.kubernetes.io/name: {{ include "quorate.name" . }} }
{{- end }}

{{/* Every other selector. Bitnami's pods all have the name etcd, and the pods of charts up to 0.6.0 lack the second label. */}}
{{- define "quorate.members" -}}
{{- if .Values.strictSelectors }}{ app.kubernetes.io/name: {{ include "quorate.name" . }}, quorate/store: {{ include "quorate.name" . }} }
{{- else }}{{ include "quorate.selector" . }}
{{- end }}
{{- end }}

{{- define "quorate.labels" -}}
{{- $labels := merge (include "quorate.selector" . | fromYaml) (.Values.commonLabels | default dict) }}
{{- if include "quorate.isConventional" . }}
{{- $labels = merge $labels (dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service) }}
{{- $labels = merge $labels (dict "app.kubernetes.io/version" .Chart.AppVersion "helm.sh/chart" (print "quorate-" .Chart.Version | replace "+" "_")) }}
{{- end }}
{{- if eq (len $labels) 1 }}{{ include "quorate.selector" . }}{{ else }}{{ toJson $labels }}{{ end }}
{{- end }}

{{/* The labels of a pod that is not a member, and that the Services must not select. Takes the chart's context and the pod's task. */}}
{{- define "quorate.taskLabels" -}}
{{- $chart := first . }}
{{- set (include "quorate.labels" $chart | fromYaml) "app.kubernetes.io/name" (printf "%s.%s" (include "quorate.name" $chart) (last .)) | toJson }}
{{- end }}

{{- define "quorate.peerService" -}}
{{ .Values.peerServiceName | default (print (include "quorate.name" .) "-peers") }}
{{- end }}

{{- define "quorate.servicePort" -}}
{{ (.Values.service).port | default 2379 }}
{{- end }}

{{- define "quorate.domain" -}}
svc{{ with .Values.clusterDomain }}.{{ . }}{{ end }}
{{- end }}

{{- define "quorate.serviceUrl" -}}
{{ include "quorate.scheme" . }}://{{ include "quorate.name" . }}.{{ .Release.Namespace }}.{{ include "quorate.domain" . }}:{{ include "quorate.servicePort" . }}
{{- end }}

{{/* These two take the chart's context and the pod's name. */}}
{{- define "quorate.podHost" -}}
{{ last . }}.{{ include "quorate.peerService" (first .) }}.$(NAMESPACE).{{ include "quorate.domain" (first .) }}
{{- end }}

{{- define "quorate.peerUrl" -}}
{{ include "quorate.peerScheme" (first .) }}://{{ include "quorate.podHost" . }}:2380
{{- end }}

{{- define "quorate.initialCluster" -}}
{{- range $ordinal := until (int .Values.members) }}
{{- $pod := printf "%s-%d" (include "quorate.name" $) $ordinal }}
{{- if $ordinal }},{{ end }}{{ $pod }}={{ include "quorate.peerUrl" (list $ $pod) }}
{{- end }}
{{- end }}

{{- define "quorate.dataDir" -}}
/var/lib/quorate/{{ .Values.persistence.dataDir | default "data" }}
{{- end }}
