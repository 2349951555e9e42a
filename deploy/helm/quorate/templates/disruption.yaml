{{- if and .Values.disruptionBudget (gt (int .Values.members) 1) -}}
# A node drain waits while another member is unavailable.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{ include "quorate.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "quorate.members" . }}
{{- end }}
