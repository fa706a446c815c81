apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "orrery.name" . }}
  labels: {{- include "orrery.labels" . | nindent 4 }}
data:
  orrery.toml: {{ include "orrery.config" . | quote }}
