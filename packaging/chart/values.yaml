image:
  # Where you have pushed the image of the Containerfile.
  repository: roadstead
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent

# Pods; pod NAME-2 is node 2. Change it with `helm upgrade`, which first moves all replicas off the nodes that go.
nodes: 3
# The first members of group 1, which serves etcd's clients, and the lower bound of `nodes`. Never change it.
founders: 3
# The value of `nodes` before this change. Only for `helm template`, which cannot look it up.
previousNodes: 0

# An existing secret with ca.pem, node-1.pem, node-1-key.pem and so on, as `roadstead certs init` makes them.
# Required. Clients need a certificate too, unless `config` sets [tls] clients.
tlsSecret: ""
# Use plain text in place of tlsSecret. Whoever reaches a pod can then read and write group 1.
insecure: false
# An existing secret whose key `token` is the admin token. Empty: the chart makes one, NAME-admin.
adminSecret: ""
# With db.example, the server name acme.db.example selects the tenant acme. Point *.db.example at the Service, and add
# that name to the nodes' certificates. Empty: only client certificates select tenants.
tenantDomain: ""

# Further keys and tables of node.toml, such as [etcd], [catalog] or [backup]. They override the chart's defaults.
config: ""
# Top-level keys for single nodes, such as {"1": 'zone = "a"'}.
nodeConfig: {}
# The nodes' public keys for PBFT, by id.
peerKeys: {}
# Further keys of group 1's [[group]].
groupConfig: ""
# Further variables. ROADSTEAD_CONFIG_* override the file, and $(ROADSTEAD_CONFIG_NODE) is the node's id.
# For backups in S3, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY from a secret.
extraEnv: []
# For backups, and for the key files that the configuration names.
extraVolumes: []
extraVolumeMounts: []

# How long a terminating pod waits until its groups keep their quorums without it; 1 to 600.
stopWaitSeconds: 120
# Of both Services, such as PreferDualStack. The nodes listen on IPv4 and IPv6.
ipFamilyPolicy: ""

storage:
  size: 10Gi
  # Default: the cluster's.
  className: ""

# A node sizes its queues and caches by limits.memory, unless `config` sets memory_bytes. Give it at least 1Gi, and the same
# requests.memory: caches grow to a quarter of a large limit.
resources: {}
nodeSelector: {}
tolerations: []
# Default: each node on a machine of its own, where that is possible.
affinity: {}

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  labels: {}
  # With TLS or tenants, only operators can read metrics. Name a secret of the type kubernetes.io/tls with a client certificate
  # from the cluster's CA, and run `roadstead operator add NAME --certificate --read-only` with its common name.
  clientSecret: ""
  # Gives Prometheus the admin token, in place of clientSecret.
  sendAdminToken: false
