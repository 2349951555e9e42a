{{- /* Refuses values that would lose data or quorum. Renders nothing. */ -}}
{{- $name := include "quorate.name" . }}
{{- $members := int .Values.members }}
{{- if and (not .Values.persistence.enabled) (or (ne $members 1) (not .Values.backup.url)) }}
{{- fail "persistence.enabled=false requires members=1 and backup.url" }}
{{- end }}
{{- if and .Values.restore.token (not (and .Values.stopped .Values.backup.url .Values.persistence.enabled)) }}
{{- fail "restore.token requires stopped=true, backup.url and persistence.enabled=true" }}
{{- end }}
{{- if and .Values.restore.extraArgs (not .Values.restore.token) }}
{{- fail "restore.extraArgs requires restore.token: clear both after a restore, or the next one would use these arguments" }}
{{- end }}

{{- /* The existing cluster is described by its StatefulSet or, after an uninstall, by the kept bootstrap record. */}}
{{- $scheme := include "quorate.scheme" . }}
{{- $existingMembers := $members }}
{{- $existingScheme := $scheme }}
{{- $advice := "" }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $args := (first .spec.template.spec.containers).args | join " " }}
{{- $existingMembers = regexFind "--initial-cluster=\\S+" $args | splitList "," | len }}
{{- $existingScheme = contains "--listen-client-urls=https:" $args | ternary "https" "http" }}
{{- if and $.Values.restore.token (or .spec.replicas .status.replicas) }}
{{- fail "restore.token: members still run. Upgrade with stopped=true first, and wait until the pods are gone" }}
{{- end }}
{{- else }}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap") }}
{{- if $record.data }}
{{- $existingMembers = dig "metadata" "annotations" "quorate/members" (len $record.data) $record | int }}
{{- $existingScheme = dig "metadata" "annotations" "quorate/scheme" $scheme $record }}
{{- $advice = printf ". Use the values of the earlier install, or discard its data by deleting its volume claims and ConfigMap %s-bootstrap" $name }}
{{- end }}
{{- end }}
{{- if ne $existingMembers $members }}
{{- fail (printf "members=%d: %s has %d, and the chart cannot change the count%s" $members $name $existingMembers $advice) }}
{{- end }}
{{- if ne $existingScheme $scheme }}
{{- fail (print "tls.secretName: the chart cannot turn TLS on or off, because the members' URLs would change" $advice) }}
{{- end }}
