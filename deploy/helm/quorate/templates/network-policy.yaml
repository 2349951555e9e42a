{{- $members := include "quorate.members" . }}
{{- $policy := .Values.networkPolicy | default dict }}
{{- $clients := include "quorate.clients" . -}}
# It takes effect only if the cluster's network plugin enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{ include "quorate.labels" . }}
spec:
  podSelector: { matchLabels: {{ $members }} }
  policyTypes: [Ingress]
  ingress:
    # A peer can replace all data.
    - ports: [{ port: 2379 }, { port: 2380 }]
      from:
        - podSelector: { matchLabels: {{ $members }} }
    # The clients. Without `from`, this rule admits anyone.
    - ports: [{ port: 2379 }]
      {{- if ne $clients "anyone" }}
      from:
        {{- if eq $clients "namespace" }}
        - podSelector: {}
        {{- else }}
        - podSelector: { matchLabels: { app.kubernetes.io/name: {{ include "quorate.name" . }}.test } }
        {{- end }}
        {{- with $policy.clientsFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
    - ports: [{ port: 2381 }]
      {{- with $policy.metricsFrom }}
      from: {{ toJson . }}
      {{- end }}
