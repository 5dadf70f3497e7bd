# doc/kubernetes.md describes installation, scaling, backup and recovery.

# Number of members. Change it with "helm upgrade", never with "kubectl scale".
replicas: 3

image:
  # No image is published: build it with "make image", and push it to your registry.
  repository: localhost/rusd/etcd
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Default: the release name, followed by "-rusd" unless it contains that word.
fullnameOverride: ""
# Part of the peer URLs, so it cannot be changed after installation.
clusterDomain: cluster.local

# Storage quota in bytes.
quotaBytes: 2147483648
# Further server flags and variables, such as --auto-compaction-retention=1h.
extraArgs: []
extraEnv: []

persistence:
  # About four times the quota (doc/hardware.md). Neither value can be changed by an upgrade.
  size: 10Gi
  # Default: the cluster's default class.
  storageClass: ""

# rusd sizes its buffers from the memory limit.
resources:
  requests:
    cpu: 100m
    memory: 512Mi
  limits:
    memory: 512Mi

auth:
  # Secret with the root password. It turns authentication on in a new, empty cluster.
  existingSecret: ""
  passwordKey: password

tls:
  peer:
    # Cannot be changed after installation.
    enabled: true
    # Secret with ca.crt, tls.crt and tls.key. Default: the chart generates one.
    existingSecret: ""
  client:
    # Secret with ca.crt, tls.crt and tls.key. If set, clients must use TLS.
    existingSecret: ""
    # Require a client certificate from that CA.
    clientCertAuth: false

service:
  type: ClusterIP
  # "None" makes the client Service headless.
  clusterIP: ""
  annotations: {}

# "hard" requires a node for each member, and "soft" prefers one. affinity replaces both.
antiAffinity: soft
affinity: {}
topologySpreadConstraints: []
podAnnotations: {}
podDisruptionBudget:
  enabled: true
# Time allowed for WAL recovery before the container is restarted.
startupTimeoutSeconds: 600
# Pause between the pods of a rolling update. It must cover DNS caches, because each new pod has a
# new address, and all members must know it before the next one stops.
minReadySeconds: 30

# These apply to members and Jobs.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 2379
  runAsGroup: 2379
  fsGroup: 2379
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Resources of the Jobs and of the containers that restore a backup.
jobResources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 512Mi

declareHook:
  # The Job that declares the members before each upgrade and rollback.
  enabled: true
  timeoutSeconds: 240

# Both need the Prometheus operator.
metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    # The rules cover all members that a Prometheus scrapes, so enable them in one release.
    enabled: false
    labels: {}

# Where backups are stored.
s3:
  # BUCKET or BUCKET/PREFIX. The bucket must exist.
  path: ""
  # Empty for AWS.
  endpoint: ""
  region: ""
  # One of rclone's S3 providers, such as AWS, Minio or Ceph.
  provider: Other
  # Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. All its keys become variables of
  # rclone, so it can hold further RCLONE_ options.
  existingSecret: ""
  # Alternatively, a service account with a workload identity.
  serviceAccountName: ""
  image: docker.io/rclone/rclone:1.73.3

backup:
  enabled: false
  schedule: "0 * * * *"
  # After each successful backup, delete this release's backups older than this, such as 14d.
  # Empty: keep all.
  maxAge: ""
  timeoutSeconds: 3000

restore:
  # A snapshot file in s3.path with which a new release starts. Requires replicas: 1.
  snapshot: ""
  # Raise the revision and mark it as compacted, so that clients reload their caches.
  bumpRevision: 0
