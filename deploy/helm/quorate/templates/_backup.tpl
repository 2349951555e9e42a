{{/*
The backup's folder, if the pod creates it for a first install. A single member refuses to bootstrap without the folder,
because its volume might not be mounted. The kubelet starts no pod before it has mounted the volumes, but it takes a
hostPath as it is, so a folder there is the user's to create.
*/}}
{{- define "quorate.folderToCreate" -}}
{{- if and (eq (int .Values.members) 1) (hasPrefix "file:" .Values.backup.url) }}
{{- $folder := (urlParse .Values.backup.url).path | clean }}
{{- $isOnHost := false }}
{{- range $mount := .Values.extraVolumeMounts }}
{{- if hasPrefix (print (clean $mount.mountPath) "/") (print $folder "/") }}
{{- range $.Values.extraVolumes }}{{ if and (eq .name $mount.name) .hostPath }}{{ $isOnHost = true }}{{ end }}{{ end }}
{{- end }}
{{- end }}
{{- if not $isOnHost }}{{ $folder }}{{ end }}
{{- end }}
{{- end }}
