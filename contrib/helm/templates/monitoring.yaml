{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kvd.name" . }}
  labels: {{ include "kvd.labels" . | fromYaml | merge .Values.monitoring.labels | toJson }}
spec:
  selector:
    matchLabels: {{- include "kvd.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: clients
      scheme: https
      tlsConfig:
        serverName: {{ include "kvd.name" . }}.{{ .Release.Namespace }}.svc
        ca: { secret: { name: {{ include "kvd.secret" . }}, key: ca.crt } }
      basicAuth:
        username: { name: {{ include "kvd.secret" . }}, key: monitor-user }
        password: { name: {{ include "kvd.secret" . }}, key: monitor-password }
      # The shipped alerts and the dashboard go by these two labels.
      relabelings:
        - { targetLabel: job, replacement: kvd }
        - { targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ include "kvd.name" . }} }
{{- end }}
