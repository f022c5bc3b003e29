{{- /* Both outlive the release, as its volumes do. No pod mounts the CA's key. */}}
{{- if not .Values.existingSecret }}
{{- $name := include "kvd.name" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $oldCA := (lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $name)).data }}
{{- if and $old (not $oldCA) }}
{{- fail (printf "the Secret %s exists without %s-ca: bring that back, or set existingSecret=%s" $name $name $name) }}
{{- end }}
{{- $ca := dict }}
{{- if $oldCA }}
{{- $ca = buildCustomCert (index $oldCA "tls.crt") (index $oldCA "tls.key") }}
{{- else }}
{{- $ca = genCA (printf "kvd CA %s" (randAlphaNum 8)) 7300 }}
{{- end }}
{{- $hosts := list "localhost" $name (printf "%s.%s" $name .Release.Namespace) }}
{{- $addresses := list "127.0.0.1" }}
{{- range .Values.tls.names }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $hosts = append $hosts (trimSuffix "." .) }}{{ end }}
{{- end }}
{{- range $host := list $name (printf "*.%s-nodes" $name) }}
{{- $full := printf "%s.%s.svc" $host $.Release.Namespace }}
{{- $hosts = concat $hosts (list $full (printf "%s.%s" $full $.Values.tls.clusterDomain)) }}
{{- end }}
{{- $order := toJson .Values.tls | b64enc }}
{{- if ne (get $old "tls-order") $order }}
{{- $new := genSignedCert $name $addresses $hosts (int .Values.tls.days) $ca }}
{{- $_ := set (set $old "tls.crt" (b64enc $new.Cert)) "tls.key" (b64enc $new.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-ca
  labels: {{- include "kvd.labels" . | nindent 4 }}
  annotations: { helm.sh/resource-policy: keep }
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
  annotations: { helm.sh/resource-policy: keep }
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ get $old "tls.crt" }}
  tls.key: {{ get $old "tls.key" }}
  tls-order: {{ $order }}
  cluster.secret: {{ get $old "cluster.secret" | default (randBytes 32 | sha256sum | b64enc) }}
  monitor-user: {{ b64enc "monitor" }}
  {{- range list "admin-password" "backup-password" "monitor-password" }}
  {{ . }}: {{ get $old . | default (randAlphaNum 32 | b64enc) }}
  {{- end }}
{{- end }}
