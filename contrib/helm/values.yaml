# The image of contrib/container/Containerfile, by the name that your machines pull it with.
image: kvd
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The Service and the StatefulSet are called RELEASE, or RELEASE-kvd in a dependency. nameOverride makes that RELEASE-NAME,
# and fullnameOverride replaces all of it. Set them only at the installation, since another name means other volumes.
nameOverride: ""
fullnameOverride: ""
# Tools such as Argo CD cannot see the volumes. With them, repeat the whole name here unless it is RELEASE.
confirmName: ""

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

# The sidecar of the template kvd.gateway. A ResourceQuota and an autoscaler by CPU use both need its requests.
gateway:
  resources:
    requests: { cpu: 50m, memory: 64Mi }
    limits: { memory: 256Mi }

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
  # A cluster whose nodes are all empty is filled from this folder of backups.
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
