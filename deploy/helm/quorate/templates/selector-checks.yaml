{{- /* Refuses selectors that would match another store's pods, or miss this one's. Renders nothing. */ -}}
{{- $name := include "quorate.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $installed := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $ownPod := printf "^%s-[0-9]+$" (regexQuoteMeta $name) }}

{{- if and .Values.strictSelectors (eq (toJson (dig "spec" "selector" "matchLabels" dict $installed)) (include "quorate.selector" . | fromYaml | toJson)) }}
{{- range (lookup "v1" "Pod" $namespace "").items }}
{{- if and (regexMatch $ownPod .metadata.name) (not (dig "metadata" "labels" "quorate/store" "" .)) }}
{{- fail (printf "strictSelectors: the Services would lose pod %s, which lacks the label quorate/store. Upgrade with strictSelectors=false first, and wait for the rollout" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if not (or .Values.strictSelectors $installed) }}
{{- /* A stopped store has no pods. */}}
{{- range $kind, $version := dict "Pod" "v1" "StatefulSet" "apps/v1" }}
{{- range (lookup $version $kind $namespace "").items }}
{{- $label := dig "spec" "template" . . | dig "metadata" "labels" "app.kubernetes.io/name" "" }}
{{- if and (eq $label $name) (not (regexMatch $ownPod .metadata.name)) }}
{{- fail (printf "%s %s also has the label app.kubernetes.io/name=%s, so the Service would send it some of your writes: set strictSelectors=true" $kind .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
