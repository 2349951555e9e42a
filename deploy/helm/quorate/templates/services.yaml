{{- $name := include "quorate.name" . }}
{{- $labels := include "quorate.labels" . }}
{{- if .Values.persistence.enabled -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.peerService" . }}
  labels: {{ $labels }}
spec:
  # Each pod needs a DNS name before it is ready, because members become ready only after they reach each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "quorate.members" . }}
  ports:
    - { name: peer, port: 2380 }
    - { name: client, port: 2379 }
---
{{ end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  {{- with (.Values.service).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- /* The default stays implicit, so that an upgrade keeps a type that was set with kubectl. */}}
  {{- if ne ((.Values.service).type | default "ClusterIP") "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector: {{ include "quorate.members" . }}
  ports:
    - { name: client, port: {{ include "quorate.servicePort" . }}, targetPort: 2379{{ with (.Values.service).nodePort }}, nodePort: {{ . }}{{ end }} }
