# For clients: it leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvd.name" . }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "kvd.nodeLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 7400 }
---
# The nodes find each other by these names before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvd.name" . }}-nodes
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvd.nodeLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 7400 }
    - { name: nodes, port: 8400 }
