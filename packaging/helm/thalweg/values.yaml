# docs/setup/kubernetes.md explains these values. values.schema.json refuses all others.

image:
  # Required: the image of packaging/Containerfile, in your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets. The seccomp installer needs them in its namespace too.
  pullSecrets: []

# 3 or more. A single node is for trials, and cannot grow.
replicas: 3
clusterDomain: cluster.local

# The broker takes its number of cores and its memory budgets from the limits.
resources:
  limits:
    cpu: 2
    memory: 4Gi

# Fixed after the installation. The class should have local drives with ext4 or XFS.
storage:
  className: ""
  size: 100Gi

# This label of a pod's host becomes broker.rack. Empty: no racks, and no ClusterRole.
rackLabel: topology.kubernetes.io/zone
# required: each pod has a host of its own. preferred: pods share hosts if they must.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# image: 65532. assigned: the platform sets runAsUser and fsGroup. auto: assigned on OpenShift; an upgrade keeps the release's choice.
podUser: auto

seccomp:
  # For io_uring: thalweg/io-uring.json, or another path below the kubelet's directory `seccomp`.
  # Empty: the runtime's default profile, where the broker falls back to epoll.
  # auto: empty, unless you change `installer`; an upgrade keeps the release's profile.
  profile: auto
  # A DaemonSet that writes files/seccomp.json to that path, as root. Its namespace must allow hostPath volumes.
  installer:
    enabled: true
    namespace: kube-system
    kubeletDir: /var/lib/kubelet

# For clients and between nodes. Without a Secret, the chart makes an authority and a certificate.
tls:
  enabled: true
  existingSecret: ""
  # The Secret's entries: the key with its chain, and the authority.
  keyStore: tls-combined.pem
  trustStore: ca.crt
  # The subject of the certificate.
  principal: User:CN=thalweg-node

# SASL and access rules. The super user `admin` logs in with PLAIN.
auth:
  enabled: true
  # A Secret with the entry `password`. Default: a random one.
  existingSecret: ""
  # PLAIN is always added.
  mechanisms: [SCRAM-SHA-512, SCRAM-SHA-256]
  superUsers: []

nodeSecret:
  # A Secret with the entry `secret`, for thalweg.rpc.secret.file. Default: a random one.
  existingSecret: ""

# The listener EXTERNAL, with a Service for each pod. Clients reach a pod as POD.DOMAIN.
external:
  enabled: false
  domain: ""
  # LoadBalancer and ClusterIP serve port 9093. NodePort serves firstNodePort plus the pod's ordinal.
  type: LoadBalancer
  firstNodePort: 31090
  # The one port of a proxy that routes by host name (SNI). 0: the port of each Service.
  advertisedPort: 0
  trafficPolicy: Cluster
  sourceRanges: []
  # ${POD_NAME} is replaced in the values.
  annotations: {}

console:
  enabled: false
  # The address that browsers use, behind a proxy.
  url: ""

registry:
  enabled: false

# The HTTP proxy, for producing and consuming without a Kafka client.
proxy:
  enabled: false

tables:
  # s3://BUCKET/PREFIX or gs://BUCKET/PREFIX turns Iceberg tables and their catalog on. It shares the access in `remote`.
  url: ""

remote:
  # s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX turns the remote store on.
  url: ""
  endpoint: ""
  region: ""
  # A Secret with the entry `credentials`: AWS's file, a Google service account's key, or an Azure connection string.
  credentialsSecret: ""
  # A Secret with the entry `keys`, to encrypt the objects.
  keySecret: ""

# Both need the Prometheus Operator.
monitoring:
  serviceMonitor: false
  # The rules cover all clusters of a Prometheus, so one release is enough.
  rules: false
  labels: {}
  interval: 15s

serviceAccount:
  annotations: {}

upgrade:
  # The longest wait for one step, such as a restarted node catching up.
  patienceSeconds: 1800

# Broker settings, which override the chart's. A value may use ${POD_NAME}, ${POD_HOST}, ${NODE_ID} and the names in `env`.
settings: {}
# Names of Secrets. Each is mounted at /etc/thalweg/secrets/NAME.
secretMounts: []
# Environment variables, as in a container.
env: []

# The file of `thalweg apply`: topics, groups, users, rules, roles, quotas and schemas. A Job applies it after each installation and upgrade.
apply: {}
# Deletes everything else in the sections that `apply` has, including topics with their records.
applyPrune: false
# The kinds of loss that the Job may cause, such as expired-records. Set it for one upgrade only.
applyAccept: []
# Like secretMounts and env, for that Job's passwords.
applySecretMounts: []
applyEnv: []
# The names and texts of schema files.
applyFiles: {}
