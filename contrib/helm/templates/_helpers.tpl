{{- define "kvd.labels" -}}
app.kubernetes.io/name: kvd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvd.nodeLabels" -}}
{{ include "kvd.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "kvd.secret" -}}
{{ .Values.existingSecret | default .Release.Name }}
{{- end }}

{{/* What all pods share. It keeps the restricted Pod Security Standard. */}}
{{- define "kvd.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 970
  runAsGroup: 970
  fsGroup: 970
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "kvd.container" -}}
image: {{ .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
{{- end }}

{{/* Helm reads numbers as floating point, and would print a large one with an exponent. null removes a setting. */}}
{{- define "kvd.settings" -}}
{{- range $name, $value := .Values.settings }}
{{- if kindIs "bool" $value }}{{ $value = ternary "on" "off" $value }}{{ end }}
{{- if kindIs "float64" $value }}{{ $value = toJson $value }}{{ end }}
{{- if not (kindIs "invalid" $value) }}
- { name: KVD_{{ upper $name }}, value: {{ quote $value }} }
{{- end }}
{{- end }}
{{- end }}

{{- define "kvd.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.storage.size }} }
{{- end }}

{{- define "kvd.rcloneVolume" -}}
{{- if .Values.backup.rcloneSecret -}}
{ name: rclone, secret: { secretName: {{ .Values.backup.rcloneSecret }} } }
{{- else -}}
{ name: rclone, emptyDir: {} }
{{- end }}
{{- end }}

{{/* A plain folder would be lost with the pod of its job. */}}
{{- define "kvd.folder" -}}
{{- if not (hasPrefix "rclone:" .) }}{{ fail (printf "%s: a folder of backups is written rclone:REMOTE:PATH" .) }}{{ end }}
{{- quote . }}
{{- end }}
