{{- define "quorate.scheme" -}}
{{ .Values.tls.secretName | empty | ternary "http" "https" }}
{{- end }}

{{- define "quorate.peerMode" -}}
{{ (.Values.tls.peer).mode | default (or (.Values.tls.peer).secretName .Values.tls.secretName | empty | ternary "plaintext" "mutual") }}
{{- end }}

{{- define "quorate.peerScheme" -}}
{{ eq (include "quorate.peerMode" .) "plaintext" | ternary "http" "https" }}
{{- end }}

{{/* Not empty if a client needs a password or a certificate. */}}
{{- define "quorate.authenticates" -}}
{{ if or (.Values.auth).secretName (and .Values.tls.secretName .Values.tls.requireClientCertificate) }}true{{ end }}
{{- end }}

{{/* Who may reach the client port. Empty if the user must choose. */}}
{{- define "quorate.clients" -}}
{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.clients }}{{ $policy.clients }}
{{- else if $policy.clientsFrom }}listed
{{- else if include "quorate.authenticates" . }}anyone
{{- end }}
{{- end }}

{{/* Not empty if the peer port bypasses authentication. A member without a volume has that port on loopback. */}}
{{- define "quorate.hasOpenPeerPort" -}}
{{ if and (include "quorate.authenticates" .) .Values.persistence.enabled (ne (include "quorate.peerMode" .) "mutual") }}true{{ end }}
{{- end }}

{{- define "quorate.tlsFiles" -}}
{{ merge (dict) (.Values.tls.files | default dict) (dict "cert" "tls.crt" "key" "tls.key" "ca" "ca.crt") | toJson }}
{{- end }}

{{/* List items: a member's flags for TLS and authentication. */}}
{{- define "quorate.securityArgs" -}}
{{- $files := include "quorate.tlsFiles" . | fromJson }}
{{- if .Values.tls.secretName }}
- --cert-file=/etc/quorate/tls/{{ $files.cert }}
- --key-file=/etc/quorate/tls/{{ $files.key }}
{{- if .Values.tls.requireClientCertificate }}
- --trusted-ca-file=/etc/quorate/tls/{{ $files.ca }}
- --client-cert-auth
{{- end }}
{{- end }}
{{- if .Values.persistence.enabled }}
{{- if eq (include "quorate.peerMode" .) "mutual" }}
{{- $dir := (.Values.tls.peer).secretName | empty | ternary "tls" "peer-tls" }}
{{- $files = merge (dict) ((.Values.tls.peer).files | default dict) $files }}
- --peer-cert-file=/etc/quorate/{{ $dir }}/{{ $files.cert }}
- --peer-key-file=/etc/quorate/{{ $dir }}/{{ $files.key }}
- --peer-trusted-ca-file=/etc/quorate/{{ $dir }}/{{ $files.ca }}
- --peer-client-cert-auth
{{- /*
The CA may also issue the applications' certificates. The members share theirs, so it is valid for the first pod's name.
The user's own rule replaces this one, because the server refuses two. A separate client certificate may lack the name.
*/}}
{{- if not (regexMatch "(?i)peer.(cert.allowed|client.cert.file)" (toJson (list .Values.extraArgs .Values.extraEnv))) }}
- --peer-cert-allowed-hostname={{ include "quorate.podHost" (list . (print (include "quorate.name" .) "-0")) }}
{{- end }}
{{- else if eq (include "quorate.peerMode" .) "auto" }}
- --peer-auto-tls
{{- end }}
{{- end }}
{{- if (.Values.auth).secretName }}
- --root-password-file=/etc/quorate/auth/password
{{- end }}
{{- $jwt := (.Values.auth).jwt | default dict }}
{{- if $jwt.secretName }}
- {{ printf "--auth-token=jwt,priv-key=/etc/quorate/jwt/key,sign-method=%s,ttl=%s" ($jwt.signMethod | default "RS256") ($jwt.ttl | default "10m") | quote }}
{{- end }}
{{- end }}

{{/* List items: the Secrets that a client needs too. */}}
{{- define "quorate.clientVolumes" -}}
{{- with .Values.tls.secretName }}
- { name: tls, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- with (.Values.auth).secretName }}
- { name: auth, secret: { secretName: {{ quote . }}, items: [{ key: {{ $.Values.auth.passwordKey | default "password" | quote }}, path: password }] } }
{{- end }}
{{- end }}

{{/* List items: all Secrets for TLS and authentication. */}}
{{- define "quorate.securityVolumes" -}}
{{- include "quorate.clientVolumes" . }}
{{- with (.Values.tls.peer).secretName }}
- { name: peer-tls, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- with ((.Values.auth).jwt).secretName }}
- { name: jwt, secret: { secretName: {{ quote . }}, items: [{ key: {{ $.Values.auth.jwt.privateKeyKey | default "jwt-token.pem" | quote }}, path: key }] } }
{{- end }}
{{- end }}

{{/* Takes the defaults and the user's fields. Unlike `merge`, it lets false and 0 replace a default. */}}
{{- define "quorate.overlay" -}}
{{- $result := first . }}
{{- range $field, $value := last . }}{{ $_ := set $result $field $value }}{{ end }}
{{- toYaml $result }}
{{- end }}

{{- define "quorate.podSecurityContext" -}}
{{- $defaults := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.arbitraryUser }}
{{- $defaults = merge $defaults (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
{{- end }}
{{- include "quorate.overlay" (list $defaults (omit (.Values.podSecurityContext | default dict) "enabled")) }}
{{- end }}

{{- define "quorate.containerSecurityContext" -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "quorate.overlay" (list $defaults (omit (.Values.containerSecurityContext | default dict) "enabled")) }}
{{- end }}
