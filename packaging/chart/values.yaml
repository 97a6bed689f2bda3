image:
  # Where you have pushed the image of the Containerfile.
  repository: roadstead
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent

# Pods; pod NAME-2 is node 2.
nodes: 3
# The first members of group 1, which serves etcd's clients. Never change it: further nodes join with
# `roadstead group members`.
founders: 3

# An existing secret with ca.pem, node-1.pem, node-1-key.pem and so on, as `roadstead certs init` makes them.
# Empty: plain text.
tlsSecret: ""
# An existing secret whose key `token` is the admin token. Empty: the chart makes one, NAME-admin.
adminSecret: ""

# Further tables of node.toml, such as [backup] or [timers].
config: ""

storage:
  size: 10Gi
  # Default: the cluster's.
  className: ""

resources: {}
nodeSelector: {}
tolerations: []
# Default: each node on a machine of its own, where that is possible.
affinity: {}

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  labels: {}
