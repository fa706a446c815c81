{{- if not .Values.cluster.existingKeySecret }}
{{- $name := printf "%s-key" (include "orrery.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "orrery.labels" . | nindent 4 }}
data:
  # An upgrade keeps the key that the running nodes have.
  key: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "key" (randAlphaNum 64 | b64enc) | quote }}
{{- end }}
