{{- /* A job fills the first node's volume before any pod exists. So a pod that loses its volume never restores. */}}
{{- if and .Values.restore.from .Release.IsInstall }}
{{- range until (int .Values.nodes) }}
{{- $claim := printf "data-%s-%d" $.Release.Name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "the volume %s exists, and a restore overwrites nothing: delete it, or name the release otherwise" $claim) }}
{{- end }}
{{- end }}
{{- if eq .Values.restore.from .Values.backup.to }}
{{- fail "a restored cluster is a new one, so backup.to has to be another folder than restore.from" }}
{{- end }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ .Release.Name }}-0
  labels: {{- include "kvd.nodeLabels" . | nindent 4 }}
  # Without a policy, Helm would first delete a volume of this name.
  annotations: { helm.sh/hook: pre-install, helm.sh/hook-weight: "-1", helm.sh/hook-delete-policy: hook-failed }
spec: {{- include "kvd.claim" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-restore
  labels: {{- include "kvd.labels" . | nindent 4 }}
  annotations: { helm.sh/hook: pre-install, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded" }
spec:
  backoffLimit: 1
  template:
    spec:
      {{- include "kvd.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "kvd.container" . | nindent 10 }}
          command: [kvd, -D, /var/lib/kvd/data, --restore, {{ include "kvd.folder" .Values.restore.from }}]
          args: {{ toStrings .Values.restore.options | toJson }}
          env:
            - { name: KVD_NODE_NAME, value: {{ .Release.Name }}-0 }
            - { name: RCLONE_CONFIG, value: /rclone/rclone.conf }
            - { name: TMPDIR, value: /var/lib/kvd }
            {{- include "kvd.settings" . | indent 12 }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvd }
            - { name: rclone, mountPath: /rclone }
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data-{{ .Release.Name }}-0 } }
        - {{ include "kvd.rcloneVolume" . }}
{{- end }}
