{{- /* This renders nothing. It refuses values that Helm would ignore, and a restore that cannot work. */}}
{{- $groups := dict "storage" "size className" "service" "type annotations" "tls" "clusterDomain names generation days"
  "backup" "to schedule keep rcloneSecret" "restore" "from options" "monitoring" "enabled labels" "networkPolicy" "enabled clients"
  "gateway" "resources" }}
{{- $others := list "image" "imagePullPolicy" "imagePullSecrets" "nameOverride" "fullnameOverride" "nodes" "settings"
  "resources" "nodeSelector" "tolerations" "existingSecret" "confirmName" }}
{{- /* These are for a parent chart. A name with x- is free, such as for an anchor of YAML. */}}
{{- $others = concat $others (list "global" "enabled" "install" "deploy" "create" "tags" "exports") }}
{{- $refusal := "%[1]s: the chart has no such value; see values.yaml, and remove it with --set %[1]s=null" }}
{{- range $name, $value := .Values }}
{{- if hasKey $groups $name }}
{{- range $key, $inner := $value }}
{{- if not (or (has $key (get $groups $name | splitList " ")) (kindIs "invalid" $inner)) }}
{{- fail (printf $refusal (print $name "." $key)) }}
{{- end }}
{{- end }}
{{- else if not (or (has $name $others) (hasPrefix "x-" $name) (kindIs "invalid" $value)) }}
{{- fail (printf $refusal $name) }}
{{- end }}
{{- end }}
{{- if and .Values.restore.from .Release.IsInstall }}
{{- range until (int .Values.nodes) }}
{{- $claim := printf "data-%s-%d" (include "kvd.name" $) . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "the volume %s exists, and a restore overwrites nothing: delete it, or name the release otherwise" $claim) }}
{{- end }}
{{- end }}
{{- if eq .Values.restore.from .Values.backup.to }}
{{- fail "a restored cluster is a new one, so backup.to has to be another folder than restore.from" }}
{{- end }}
{{- end }}
