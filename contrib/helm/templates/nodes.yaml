{{- $name := include "kvd.name" . }}
{{- if or (lt (int .Values.nodes) 1) (gt (int .Values.nodes) 7) }}{{ fail "nodes is 1 to 7, and usually 3 or 5" }}{{ end }}
{{- if gt (len (printf "%s-0.%s-nodes.%s.svc:7400" $name $name .Release.Namespace)) 127 }}
{{- fail "a node's address would have more than 127 bytes: choose a shorter name for the release" }}
{{- end }}
{{- /* A removed node is not ready. Any other would still count as a voter, so the rest could lose their majority. */}}
{{- range untilStep (int .Values.nodes) 7 1 }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
{{- range ($pod.status).conditions }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "%[1]s is still a member: run `kvctl cluster remove %[1]s`, and wait until its pod is not ready" $pod.metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $members := list }}
{{- range until (int .Values.nodes) }}
{{- $members = append $members (printf "%s-%d@%s-%d.%s-nodes:8400" $name . $name . $name) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
data:
  members: {{ join "," $members | quote }}
  start.sh: {{ .Files.Get "start.sh" | toJson }}
  restore.sh: {{ .Files.Get "restore.sh" | toJson }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kvd.nodeLabels" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.nodes }}
  # All start at once, since the first one waits for the others. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "kvd.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvd.nodeLabels" . | nindent 8 }}
    spec:
      {{- include "kvd.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 90
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "kvd.nodeLabels" $ | nindent 20 }}
            {{- end }}
      {{- if .Values.restore.from }}
      initContainers:
        - name: restore
          {{- include "kvd.container" . | nindent 10 }}
          command:
            [bash, /chart/restore.sh, /var/lib/kvd/data, /chart/members, --restore, {{ include "kvd.folder" .Values.restore.from }}]
          args: {{ toStrings .Values.restore.options | toJson }}
          env:
            - { name: KVD_NODE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: RCLONE_CONFIG, value: /rclone/rclone.conf }
            - { name: TMPDIR, value: /var/lib/kvd }
            {{- include "kvd.settings" . | indent 12 }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvd }
            - { name: chart, mountPath: /chart }
            - { name: rclone, mountPath: /rclone }
      {{- end }}
      containers:
        - name: kvd
          {{- include "kvd.container" . | nindent 10 }}
          command: [sh, /chart/start.sh]
          env:
            - { name: SERVICE, value: {{ quote $name }} }
            - { name: KVD_NODE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: KVD_ADVERTISE_ADDRESS, value: $(KVD_NODE_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc }
            - { name: KVD_PEER_ADVERTISE_ADDRESS, value: $(KVD_NODE_NAME).{{ $name }}-nodes }
            - { name: KVD_PEER_PORT, value: "8400" }
            - { name: KVD_PEER_LISTEN_ADDRESSES, value: "*" }
            - { name: KVD_PEER_SECRET_FILE, value: /run/kvd/cluster.secret }
            {{- if kindIs "invalid" (.Values.settings).follower_requests }}
            - { name: KVD_FOLLOWER_REQUESTS, value: forward }
            {{- end }}
            {{- if kindIs "invalid" (.Values.settings).tls }}
            - { name: KVD_TLS, value: require }
            {{- end }}
            - { name: KVD_TLS_CERT_FILE, value: /secret/tls.crt }
            - { name: KVD_TLS_KEY_FILE, value: /secret/tls.key }
            - { name: KVD_FIRST_AUTH, value: required }
            - { name: KVD_FIRST_USER, value: admin }
            - { name: KVD_FIRST_PASSWORD_FILE, value: /run/kvd/admin-password }
            # kvctl in a pod logs in as the administrator.
            - { name: KVD_USER, value: admin }
            - { name: KVD_PASSWORD_FILE, value: /run/kvd/admin-password }
            - { name: KVD_SSLROOTCERT, value: /secret/ca.crt }
            {{- include "kvd.settings" . | indent 12 }}
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: nodes, containerPort: 8400 }
          # A node that waits for the others, or replays its log, is not to be restarted: it has an hour.
          startupProbe:
            { httpGet: { path: /livez, port: clients }, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 720 }
          livenessProbe: { httpGet: { path: /livez, port: clients }, timeoutSeconds: 5, failureThreshold: 6 }
          # The disks of all nodes fill together, and clients still have to reach them to read and to delete.
          # A pod that hangs has to leave the Service before its clients time out and connect again.
          readinessProbe:
            { httpGet: { path: "/readyz?exclude=space", port: clients }, periodSeconds: 2, timeoutSeconds: 2,
              failureThreshold: 4 }
          # The Service stops sending new clients meanwhile.
          lifecycle: { preStop: { exec: { command: [sleep, "3"] } } }
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvd }
            - { name: chart, mountPath: /chart }
            - { name: secret, mountPath: /secret }
            - { name: run, mountPath: /run/kvd }
      volumes:
        - { name: chart, configMap: { name: {{ $name }} } }
        - { name: secret, secret: { secretName: {{ include "kvd.secret" . }}, defaultMode: 0440 } }
        - { name: run, emptyDir: { medium: Memory } }
        {{- if .Values.restore.from }}
        # The nodes have to start after this Secret was deleted, too.
        - {{ include "kvd.rcloneVolume" . | replace "secretName:" "optional: true, secretName:" }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{- include "kvd.claim" . | nindent 8 }}
