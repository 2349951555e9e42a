{{- /*
A parent chart keeps its own and Bitnami's values beside ours, and the chart ignores them. This refuses those that
protect the data or the access, unless our equivalent is set. Renders nothing.
*/ -}}
{{- $auth := .Values.auth | default dict }}
{{- $tls := .Values.tls }}
{{- $policy := .Values.networkPolicy | default dict }}
{{- $peerMode := include "quorate.peerMode" . }}
{{- /* Each: the parent's value, whether it asks, our value, and whether that is set. */}}
{{- $demands := list
  (list "auth.rbac.create" ($auth.rbac).create "auth.secretName" $auth.secretName)
  (list "auth.rbac.enabled" ($auth.rbac).enabled "auth.secretName" $auth.secretName)
  (list "auth.rbac.allowNoneAuthentication" (eq (toString ($auth.rbac).allowNoneAuthentication) "false") "auth.secretName" $auth.secretName)
  (list "auth.rbac" (and $auth.rbac (not (hasKey $auth.rbac "create")) (not (hasKey $auth.rbac "enabled"))) "auth.secretName or auth.rbac.create=false" $auth.secretName)
  (list "auth.tls.enabled" ($auth.tls).enabled "tls.secretName" $tls.secretName)
  (list "auth.client.secureTransport" ($auth.client).secureTransport "tls.secretName" $tls.secretName)
  (list "auth.client.enableAuthentication" ($auth.client).enableAuthentication "tls.secretName and tls.requireClientCertificate" (and $tls.secretName $tls.requireClientCertificate))
  (list "auth.peer.secureTransport" ($auth.peer).secureTransport "tls.peer.mode=auto or mutual" (ne $peerMode "plaintext"))
  (list "auth.peer.enableAuthentication" ($auth.peer).enableAuthentication "tls.peer.mode=mutual" (eq $peerMode "mutual"))
  (list "networkPolicy.allowExternal" (eq (toString $policy.allowExternal) "false") "networkPolicy.clients=namespace or networkPolicy.clientsFrom" (has (include "quorate.clients" .) (list "namespace" "listed")))
  (list "disasterRecovery.enabled" (.Values.disasterRecovery).enabled "backup.url" .Values.backup.url)
  (list "startFromSnapshot.enabled" (.Values.startFromSnapshot).enabled "existingCluster" .Values.existingCluster)
  (list "replicaCount" .Values.replicaCount "members to the same number" (eq (int .Values.replicaCount) (int .Values.members)))
}}
{{- range .Values.extraEnvVars }}
{{- $demands = append $demands (list (print .name " in extraEnvVars") (regexMatch "PASSWORD|CERT|TLS|_CA_" .name) "auth or tls, and remove the variable" false) }}
{{- end }}
{{- range $key := list "configuration" "existingConfigmap" "extraEnvVarsCM" "extraEnvVarsSecret" }}
{{- $demands = append $demands (list $key (get $.Values $key) "the same through auth, tls or extraEnv, and remove that value" false) }}
{{- end }}
{{- range $demands }}
{{- if and (index . 1) (not (index . 3)) }}
{{- fail (printf "%s has no effect on this chart: set %s" (index . 0) (index . 2)) }}
{{- end }}
{{- end }}
