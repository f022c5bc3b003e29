{{- if .Values.backup.to }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "kvd.name" . }}-backup
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {{- include "kvd.labels" . | nindent 12 }}
        spec:
          {{- include "kvd.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "kvd.container" . | nindent 14 }}
              command: [sh, -ec, 'kvctl --timeout 60s backup "$TO"; kvctl backup "$TO" --expire "$KEEP"']
              env:
                - { name: TO, value: {{ include "kvd.folder" .Values.backup.to }} }
                - { name: KEEP, value: {{ quote .Values.backup.keep }} }
                - { name: RCLONE_CONFIG, value: /rclone/rclone.conf }
                - { name: KVD_HOST, value: {{ include "kvd.name" . | quote }} }
                - { name: KVD_SSLROOTCERT, value: /secret/ca.crt }
                - { name: KVD_USER, value: backup }
                - name: KVD_PASSWORD
                  valueFrom: { secretKeyRef: { name: {{ include "kvd.secret" . }}, key: backup-password } }
              volumeMounts:
                - { name: secret, mountPath: /secret }
                - { name: rclone, mountPath: /rclone }
          volumes:
            - name: secret
              secret: { secretName: {{ include "kvd.secret" . }}, items: [{ key: ca.crt, path: ca.crt }] }
            - {{ include "kvd.rcloneVolume" . }}
{{- end }}
