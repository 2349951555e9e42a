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

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $args := (first .spec.template.spec.containers).args | join " " }}
{{- $installed := regexFind "--initial-cluster=\\S+" $args | splitList "," | len }}
{{- if ne $installed $members }}
{{- fail (printf "members=%d: %s has %d, and an upgrade cannot change the count" $members $name $installed) }}
{{- end }}
{{- if not (contains (printf "--listen-client-urls=%s:" (include "quorate.scheme" $)) $args) }}
{{- fail "tls.secretName: an upgrade cannot turn TLS on or off, because the members' URLs would change" }}
{{- end }}
{{- if and $.Values.restore.token (or .spec.replicas .status.replicas) }}
{{- fail "restore.token: members still run. Upgrade with stopped=true first, and wait until the pods are gone" }}
{{- end }}
{{- end }}
