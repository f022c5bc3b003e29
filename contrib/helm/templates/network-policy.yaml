{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvd.name" . }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvd.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8400 }]
      from:
        - podSelector:
            matchLabels: {{- include "kvd.nodeLabels" . | nindent 14 }}
    - ports: [{ port: 7400 }]
      from:
        - podSelector:
            matchLabels: {{- include "kvd.labels" . | nindent 14 }}
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
