{{- $name := include "quorate.name" . }}
{{- $labels := include "quorate.labels" . }}
{{- if .Values.persistence.enabled -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{ $labels }}
spec:
  # Each pod needs a DNS name before it is ready, because members become ready only after they reach each other.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $labels }}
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
spec:
  selector: {{ $labels }}
  ports:
    - { name: client, port: 2379 }
