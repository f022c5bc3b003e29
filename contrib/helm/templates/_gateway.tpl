{{/*
A gateway for the initContainers of a program's pod. It finds further nodes itself, so a change of `nodes` restarts no program.
KVD_PORT also hides the variable that Kubernetes sets for a Service called kvd.
*/}}
{{- define "kvd.gateway" -}}
{{- $name := include "kvd.name" . }}
{{- $nodes := list }}
{{- range $i := until (min 3 .Values.nodes | int) }}
{{- $nodes = append $nodes (printf "%[1]s-%[2]d.%[1]s-nodes.%[3]s.svc" $name $i $.Release.Namespace) }}
{{- end -}}
- name: kvd-gateway
  image: {{ .Values.image | quote }}
  imagePullPolicy: {{ .Values.imagePullPolicy }}
  restartPolicy: Always
  command: [kvd, --gateway, "kvs://{{ join "," $nodes }}/?sslrootcert=/kvd/ca.crt"]
  env: [{ name: KVD_PORT, value: "6379" }, { name: KVD_LISTEN_ADDRESSES, value: 127.0.0.1 }]
  startupProbe: { periodSeconds: 1, failureThreshold: 30, exec: { command: [bash, -c, "</dev/tcp/127.0.0.1/6379"] } }
  resources: {{ toJson (.Values.gateway).resources }}
  securityContext:
    { runAsNonRoot: true, runAsUser: 970, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
      capabilities: { drop: [ALL] }, seccompProfile: { type: RuntimeDefault } }
  volumeMounts: [{ name: kvd-ca, mountPath: /kvd }]
{{- end }}

{{/* The program's pod gets only the CA from the Secret. */}}
{{- define "kvd.gatewayVolume" -}}
- { name: kvd-ca, secret: { secretName: {{ include "kvd.secret" . }}, items: [{ key: ca.crt, path: ca.crt }] } }
{{- end }}
