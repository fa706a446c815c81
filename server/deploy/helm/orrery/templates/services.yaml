# For clients. Any ready node takes any statement.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "orrery.name" . }}
  labels: {{- include "orrery.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "orrery.selector" . | nindent 4 }}
  ports:
    - { name: postgres, port: {{ .Values.service.port }}, targetPort: postgres }
    - { name: http, port: {{ .Values.service.httpPort }}, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "orrery.name" . }}-nodes
  labels: {{- include "orrery.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "orrery.selector" . | nindent 4 }}
  ports:
    - { name: postgres, port: 5432 }
    - { name: nodes, port: 7432 }
