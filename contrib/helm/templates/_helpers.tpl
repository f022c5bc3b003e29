{{/*
The name of the Service, which all other names begin with. Another name would mean other volumes, and chart 0.3 gave each
installation the name of its release. So any other name needs a look at the cluster, or confirmName.
*/}}
{{- define "kvd.chooseName" -}}
{{- $release := .Release.Name }}
{{- $isDependency := contains "/charts/" .Template.BasePath }}
{{- $suffix := .Values.nameOverride | default (ternary (lower .Chart.Name) "" $isDependency) }}
{{- $name := .Values.fullnameOverride | default (list $release $suffix | compact | join "-") }}
{{- if .Values.confirmName }}
{{- if ne .Values.confirmName $name }}
{{- fail (printf "confirmName is %[1]s, but kvd would be called %[2]s, which has other volumes: set fullnameOverride=%[1]s, or correct confirmName" .Values.confirmName $name) }}
{{- end }}
{{- else if ne $name $release }}
{{- $exists := dict }}
{{- range $candidate := list $release $name }}
{{- range $kind, $object := dict "Service" (print $candidate "-nodes") "PersistentVolumeClaim" (print "data-" $candidate "-0") }}
{{- $labels := dig "metadata" "labels" dict (lookup "v1" $kind $.Release.Namespace $object) }}
{{- if eq (get $labels "app.kubernetes.io/name") "kvd" }}{{ $_ := set $exists $candidate true }}{{ end }}
{{- end }}
{{- end }}
{{- /* A plain `helm template` makes new secrets each time, so it upgrades nothing. Argo CD passes the kinds of its cluster. */}}
{{- $mayUpgrade := or .Values.existingSecret .Release.IsUpgrade (.Capabilities.APIVersions.Has "apps/v1/StatefulSet") }}
{{- /* A tool that only renders does not get even an empty list. */}}
{{- $onlyRenders := not (lookup "v1" "Service" .Release.Namespace "") }}
{{- /* An alias with a name of its own may be a second kvd, beside the one that has the name of the release. */}}
{{- $mayBeSecond := or (hasKey $exists $name) (and (ne .Chart.Name "kvd") .Values.fullnameOverride) }}
{{- if or (and $onlyRenders $mayUpgrade) (and (hasKey $exists $release) $mayBeSecond) }}
{{- fail (printf "the chart cannot tell which volumes belong to this kvd. If its pods are %[1]s-0 and so on, as always with chart 0.3, set fullnameOverride=%[1]s in the values of %[3]s. If it is new, or is called %[2]s already, set confirmName=%[2]s there" $release $name .Chart.Name) }}
{{- end }}
{{- if hasKey $exists $release }}{{ $name = $release }}{{ end }}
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
{{- fail (printf "settings.%[1]s: kvd has no such setting; see doc/reference/settings.md, and remove it with --set settings.%[1]s=null" $name) }}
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
