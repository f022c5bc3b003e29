{{/* The name of the Service, which all other names begin with. Another name would mean other volumes. */}}
{{- define "kvd.chooseName" -}}
{{- $release := .Release.Name }}
{{- $isDependency := contains "/charts/" .Template.BasePath }}
{{- $suffix := .Values.nameOverride | default (ternary (lower .Chart.Name) "" $isDependency) }}
{{- $name := .Values.fullnameOverride | default (list $release $suffix | compact | join "-") }}
{{- /* An alias with a name of its own may be a second kvd, beside the one that has the name of the release. */}}
{{- if and (ne $name $release) (not (and (ne .Chart.Name "kvd") .Values.fullnameOverride)) }}
{{- range $kind, $object := dict "Service" (print $release "-nodes") "PersistentVolumeClaim" (print "data-" $release "-0") }}
{{- $labels := dig "metadata" "labels" dict (lookup "v1" $kind $.Release.Namespace $object) }}
{{- if eq (get $labels "app.kubernetes.io/name") "kvd" }}{{ $name = $release }}{{ end }}
{{- end }}
{{- /* Argo CD passes the kinds of its cluster, which a plain `helm template` lacks. Neither gets even an empty list. */}}
{{- $isForCluster := or .Values.existingSecret .Release.IsUpgrade (.Capabilities.APIVersions.Has "apps/v1/StatefulSet") }}
{{- if and $isForCluster (not .Values.fullnameOverride) (ne $name $release) }}
{{- if not (lookup "v1" "Service" .Release.Namespace "") }}
{{- fail (printf "the chart cannot see whether kvd has volumes already: set fullnameOverride to the name of its StatefulSet, such as %s, or to %s for a new one" $release $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $name }}
{{- end }}

{{/* It is chosen once, since that may ask the cluster. */}}
{{- define "kvd.name" -}}
{{- if not (hasKey . "kvdName") }}{{ $_ := set . "kvdName" (include "kvd.chooseName" .) }}{{ end }}
{{- .kvdName }}
{{- end }}

{{- define "kvd.labels" -}}
app.kubernetes.io/name: kvd
app.kubernetes.io/instance: {{ include "kvd.name" . | quote }}
{{- end }}

{{- define "kvd.nodeLabels" -}}
{{ include "kvd.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "kvd.secret" -}}
{{ .Values.existingSecret | default (include "kvd.name" .) }}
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
{{- if not (has (lower $name) ($.Files.Get "settings.txt" | replace "\r" "" | splitList "\n")) }}
{{- fail (printf "settings.%[1]s: kvd has no such setting; see doc/configuration.md, and remove it with --set settings.%[1]s=null" $name) }}
{{- end }}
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
