# Voters, from 1 to 9. Read docs/kubernetes.md before lowering it.
replicas: 3

# Makes this release the regional nodes of another: its pods join as non-voters. List the voters' peer
# addresses, and set existingSecret to a copy of their Secret. See docs/regions.md.
regionalOf: []

# Build deploy/Dockerfile and push it to your registry.
image:
  repository: limitd
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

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

# More of the configuration file, in TOML, without [[node]] tables. It is stored in a
# ConfigMap, so pass passwords and the secrets of webhooks through env.
config: ""
# More environment variables, in the form of a container's env.
env: []
# More volumes and their mounts, for files that config refers to.
extraVolumes: []
extraVolumeMounts: []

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

# required: one pod per machine. preferred: for test clusters with too few machines.
antiAffinity: required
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
