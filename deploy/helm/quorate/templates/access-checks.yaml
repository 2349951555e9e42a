{{- /*
Refuses a store that serves every pod by accident. It cannot default to the namespace: `helm template` does not recognize
an upgrade, which would cut clients off. Renders nothing.
*/ -}}
{{- $clients := include "quorate.clients" . }}
{{- $prefix := include "quorate.dependency" . | replace "/" "." }}
{{- if $prefix }}{{ $prefix = print $prefix "." }}{{ end }}
{{- with .Values.networkPolicy }}
{{- if and .clientsFrom (not .clients) (eq (toString .enabled) "false") }}
{{- fail "networkPolicy.enabled=false no longer turns clientsFrom off: set networkPolicy.clients=listed to apply the list, or remove it" }}
{{- end }}
{{- end }}
{{- if not $clients }}
{{- fail (list
  (printf "%s has no authentication, so every pod could read and write it. Set one of these values:" (include "quorate.name" .))
  "networkPolicy.clients=namespace  admits the pods of this namespace"
  "networkPolicy.clients=listed     admits only networkPolicy.clientsFrom, and what your own NetworkPolicies admit"
  "networkPolicy.clients=anyone     admits every address, even in a namespace that denies by default; an installed release keeps all its clients"
  "auth.secretName=SECRET           requires a password"
  "tls.secretName=SECRET            requires a client certificate, with tls.requireClientCertificate; only for a new release"
  | join (print "\n  " $prefix)) }}
{{- end }}
{{- if and (eq $clients "anyone") (.Values.networkPolicy).clientsFrom }}
{{- fail "networkPolicy.clientsFrom has no effect with networkPolicy.clients=anyone: remove one of them" }}
{{- end }}
