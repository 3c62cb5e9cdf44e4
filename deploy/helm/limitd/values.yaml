# Voters, from 1 to 9. Read docs/kubernetes.md before lowering it.
replicas: 3

# Makes this release the regional nodes of another: its pods join as non-voters. List the voters' peer
# addresses, and set existingSecret to a copy of their Secret. See docs/regions.md.
regionalOf: []

# Makes this release a shard. In every shard, including the first, give the name of the first one's release,
# which must be in this namespace. Empty pods then start no cluster, and are not ready before a split or a
# restore. replicas must be 1, 3, 5 or 7. A new release copies the first one's passwords. With existingSecret,
# copy them yourself, and make a new cluster-secret. See docs/shards.md.
shardOf: ""

# "Install" in docs/kubernetes.md shows how to push the image to your own registry.
image:
  repository: limitd
  tag: "" # default: the chart's appVersion
  digest: "" # sha256:..., in place of tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Holds the feature level at this number, so that the previous release's image can be installed
# again. 0 lets it rise. See "On Kubernetes" in docs/upgrading.md.
featureLevel: 0

# Labels for every object and pod, but not for the pods' claims. A change restarts the pods.
commonLabels: {}

# A Secret with the keys cluster-secret, password and metrics-password. If empty, the chart
# generates one. Set it if you render without cluster access (helm template, Argo CD), or
# Kubernetes refuses the Secret of the second rendering.
existingSecret: ""

# A Secret with tls.crt, tls.key and ca.crt. Turns on TLS for all client ports.
tlsSecret: ""

# Further ports, on the pods and both Services.
listeners:
  grpc: false # 9380: Envoy's rate limit service
  redisCluster: false # 6390: Redis clients in cluster mode
  sentinel: false # 26380: Sentinel clients

# More of the configuration file, in TOML, without [[node]] tables, up to 200,000 bytes. Whoever
# can read the pods can read it, so pass passwords and the secrets of webhooks through env.
config: ""
# The config that the pods have, while Argo CD or helm template upgrades a chart of 0.5.0 or earlier.
# See previousConfig in CHANGELOG.md.
previousConfig: null
# More environment variables, in the form of a container's env.
env: []
# More volumes and their mounts, for files that config refers to.
extraVolumes: []
extraVolumeMounts: []
# More containers in each node's pod. A pod leaves the Service while one of them is not ready.
extraContainers: []

# A policy document, in TOML. It replaces all policies after each install, upgrade and rollback.
# If empty, the chart leaves the policies alone.
policy: ""

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}

# To change the size of an installed release, see docs/kubernetes-volumes.md.
storage:
  size: 10Gi
  className: ""

# limits.max_memory defaults to a share of the memory limit. A CPU limit delays heartbeats.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# How long a pod keeps serving after it leaves the Service. Needs Kubernetes 1.30; 0 turns it off.
drainSeconds: 5

# How long a restarted pod must be ready before the next one restarts. With over 500 proxies, set 60,
# so that they have reconnected.
minReadySeconds: 5

# required: one pod per machine. preferred: for test clusters with too few machines.
antiAffinity: required
# Added to the terms of antiAffinity. Its nodeAffinity is also for the pods of the Jobs.
affinity: {}
# Without a labelSelector, a constraint selects this release's nodes.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {} # not for the pods of the Jobs, which a sidecar could keep from finishing
podLabels: {} # also for the pods of the Jobs
clusterDomain: cluster.local

# For all pods. The chart adds what the "restricted" Pod Security level needs. Where the platform
# assigns the user, as OpenShift does, set these three to null.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

# limitd does not call the Kubernetes API, and its pods get no token. With create, the Job of
# upgradeCheck uses the namespace's default account, because it runs before the chart's exists.
serviceAccount:
  create: false
  name: "" # default: the StatefulSet's name with create, and otherwise the namespace's default
  annotations: {}

# A Job that refuses a harmful install, upgrade or rollback. See docs/kubernetes.md.
upgradeCheck:
  enabled: true # a rollback is checked regardless, unless it has --no-hooks
  timeoutSeconds: 180 # includes pulling the image
  podAnnotations: {} # such as those that inject the files that config refers to

# For the Jobs of upgradeCheck and policy.
jobResources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 512Mi}

# The pod for a restore or recovery, which only helm template renders. See docs/kubernetes-volumes.md.
idle:
  volume: "" # scratch: a temporary one; new: a new claim for the first pod; or the name of a pod's claim
  backups: false # mounts backup.existingClaim

# Scheduled backups. See docs/kubernetes-volumes.md.
backup:
  enabled: false
  existingClaim: "" # a PersistentVolumeClaim with space for keep + 1 backups
  schedule: "17 * * * *"
  keep: 24 # from 1 to 10000
  resources:
    requests: {cpu: 100m, memory: 128Mi}

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}

# The rules of alerts.yml, for this release's nodes. Needs the Prometheus Operator.
prometheusRule:
  enabled: false
  labels: {}
  job: "" # default: that of serviceMonitor. Your own job must also set the label namespace
  disabled: [] # names of alerts to leave out
  applications: false # adds the alerts on the SDKs and proxies of all applications, so set it in one release only

# Admits only the chart's own pods and these sources, each in the form of a NetworkPolicy's "from".
networkPolicy:
  enabled: false
  clients: [] # to all client ports; required
  monitoring: [] # to port 8380
  peers: [] # to ports 6380 and 7380: the pods of the cluster's other releases
