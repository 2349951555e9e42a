{{- if or (.Values.networkPolicy).enabled (include "quorate.hasOpenPeerPort" .) }}
{{- $members := include "quorate.members" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{ include "quorate.labels" . }}
spec:
  podSelector: { matchLabels: {{ $members }} }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2379 }, { port: 2380 }]
      from:
        - podSelector: { matchLabels: {{ $members }} }
    - ports: [{ port: 2379 }]
      {{- with (.Values.networkPolicy).clientsFrom }}
      from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: {{ include "quorate.name" $ }}.test } }
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{ port: 2381 }]
      {{- with (.Values.networkPolicy).metricsFrom }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
