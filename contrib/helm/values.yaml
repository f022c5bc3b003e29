# The image of contrib/container/Containerfile, by the name that your machines pull it with.
image: kvd
imagePullPolicy: IfNotPresent
imagePullSecrets: []

nodes: 3

# Settings of kvd for all nodes, such as {history_retention: 1h}. A change restarts one node after the other.
settings: {}

storage:
  size: 20Gi
  className: ""

# kvd sizes its caches by the limit on memory.
resources:
  requests: { cpu: 250m, memory: 1Gi }
  limits: { memory: 2Gi }
nodeSelector: {}
tolerations: []

service:
  type: ClusterIP
  annotations: {}

# Replaces the Secret that the chart makes. README.md lists its keys.
existingSecret: ""
tls:
  clusterDomain: cluster.local
  # Further names or IP addresses for the certificate, such as those of a load balancer.
  names: []
  # Raise this number to get a new certificate from the same CA.
  generation: 1
  days: 730

backup:
  # A folder such as rclone:s3:bucket/kvd. Empty: no backups are made.
  to: ""
  schedule: "15 2 * * *"
  keep: 30d
  # A Secret with the key rclone.conf, for backups and for the restore.
  rcloneSecret: ""

restore:
  # `helm install` fills the new cluster from this folder of backups. An upgrade ignores it.
  from: ""
  # Further options of kvd --restore, such as [--time, "2026-12-18 14:59Z"].
  options: []

# A PodMonitor for the Prometheus Operator.
monitoring:
  enabled: false
  labels: {}

# Only the nodes reach the port for nodes. `clients` are peers as in a NetworkPolicy; include Prometheus.
networkPolicy:
  enabled: false
  clients:
    - podSelector: {}
