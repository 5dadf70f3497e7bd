# doc/kubernetes.md describes installation, scaling, backup and recovery.

# Number of members. Change it here, never with "kubectl scale".
replicas: 3

image:
  # No image is published: build it with "make image", and push it to your registry.
  repository: localhost/rusd/etcd
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

global:
  # Replaces the registry of image.repository and s3.image, such as mirror.example.com/docker.
  imageRegistry: ""
  # Added to imagePullSecrets. Each is a name, or {name: NAME}.
  imagePullSecrets: []

# Default: the release name, followed by "-rusd" unless it contains that word. If a release has
# this chart as a dependency more than once, each instance needs its own name.
fullnameOverride: ""
# Part of the peer URLs, so it cannot be changed after installation.
clusterDomain: cluster.local

# For all objects and pods, except volume claims.
commonLabels: {}
commonAnnotations: {}

# Storage quota, in bytes or as a quantity such as 8Gi.
quotaBytes: 2147483648

# Further flags, variables and mounts of the server, such as --auto-compaction-retention=1h.
extraArgs: []
extraEnv: []
extraEnvFrom: []
extraVolumeMounts: []
# Further parts of the members' pods. Containers default to securityContext below.
extraVolumes: []
extraContainers: []
extraInitContainers: []

persistence:
  # About four times the quota (doc/hardware.md), plus one snapshot if archive.enabled. Snapshots are
  # not compressed: allow three times the data for Kubernetes objects, and at most 16 times.
  # To change the size, see doc/kubernetes.md#growing-volumes.
  size: 10Gi
  # Default: the cluster's default class. Cannot be changed after installation.
  storageClass: ""
  # Convert the etcd data on the existing claims data-NAME-N, where NAME is fullnameOverride, and
  # never start an empty cluster. See doc/kubernetes.md#migrating-from-etcd.
  takeOverEtcd: false

# rusd sizes its buffers from the memory limit. A lower limit also lowers the default request.
resources:
  requests:
    cpu: 100m
    memory: 512Mi
  limits:
    memory: 512Mi

auth:
  # Secret with the root password. It turns authentication on, also for existing data.
  existingSecret: ""
  passwordKey: password

# An existingSecret needs ca.crt, tls.crt and tls.key. The certificate must allow server and client
# use, and have the name *.NAME-peers.NAMESPACE.svc.CLUSTERDOMAIN. That for clients also needs
# NAME.NAMESPACE.svc.CLUSTERDOMAIN, and any other name that they use.
tls:
  peer:
    # Cannot be changed after installation. Without existingSecret or certManager, members derive
    # their certificate from the Secret NAME-peer-secret, which Kubernetes fills.
    enabled: true
    existingSecret: ""
    certManager:
      enabled: false
      # {name, kind, group} of an issuer that signs nothing else. Default: a CA for this purpose.
      issuerRef: {}
  # With existingSecret or certManager, clients must use TLS.
  client:
    existingSecret: ""
    certManager:
      enabled: false
      # Default: a new CA, whose Issuer NAME-client-ca can also sign your clients' certificates.
      # Another issuer must provide ca.crt.
      issuerRef: {}
      # In addition to the names of the Service and the members.
      dnsNames: []
    # Require a client certificate from that CA.
    clientCertAuth: false

service:
  type: ClusterIP
  # "None" makes the client Service headless.
  clusterIP: ""
  annotations: {}

# Admits only members to the peer port. Outgoing connections are not restricted.
networkPolicy:
  enabled: false
  # NetworkPolicy peers, such as {podSelector: {matchLabels: {app: web}}}.
  # Default: the pods of this namespace.
  clients: []
  # Default: any source.
  metrics: []

# For members and Jobs. It needs no permissions, and its token is not mounted.
serviceAccount:
  create: false
  # Default: NAME with create, and otherwise the namespace's default account.
  name: ""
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
# How long a stopping member whose exit would cost the quorum waits for its removal, or for the
# others. It must cover the time that a changed ConfigMap takes to reach a pod, usually up to 90 s.
shutdownWaitSeconds: 150

# These apply to members and Jobs.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
# Omit runAsUser, runAsGroup and fsGroup, so that OpenShift assigns them.
openshift: false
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

# Resources of the Jobs and of the chart's init containers.
jobResources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 512Mi

declareHook:
  # A Job that declares the members before an upgrade. It exists only for members that do not read
  # the mounted list: with an image.tag before rusd 0.16, or if the upgrade from it changes replicas.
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
  # Alternatively, a service account with a workload identity, for the pods that use the bucket.
  serviceAccountName: ""
  # With archive.enabled, its program runs in rusd's container, so it must be statically linked.
  image: docker.io/rclone/rclone:1.73.3

# Continuous archiving of the WAL and of full backups to the directory NAME.NAMESPACE in s3.path.
# Releases with the same name and namespace in different Kubernetes clusters need different paths.
# rclone takes about 100 MiB of each member's memory limit.
archive:
  enabled: false
  # How long a write may wait to be archived. A member uploads at most one object in this time.
  timeout: 5s
  backupInterval: 6h
  # Older backups and their WAL are deleted; 0 keeps all. The defaults reach back 42 hours.
  backupKeep: 8
  # If all members are empty and the archive is not, restore its latest state. Otherwise they wait.
  autoRestore: true
  # A CronJob that restores the archive, into ephemeral storage of about three times a snapshot.
  # The alert RusdBackupUnproven expects it at least daily.
  rehearsal:
    enabled: true
    schedule: "17 3 * * *"
    timeoutSeconds: 3000

# Scheduled snapshots in etcd's format, named after the pod that made them. The pod needs ephemeral
# storage for one, which can exceed the quota. Give each namespace its own s3.path.
backup:
  enabled: false
  schedule: "0 * * * *"
  # After each upload, delete this release's scheduled snapshots older than this, such as 14d.
  # Empty: keep all.
  maxAge: ""
  timeoutSeconds: 3000

restore:
  # Members that are all empty restore the archive to this time, such as "2026-12-21T13:03:20Z", or
  # to this revision. Either applies once.
  toTime: ""
  toRevision: 0
  # A snapshot file in s3.path with which a new release starts. Requires replicas: 1.
  snapshot: ""
  # Raise the snapshot's revision and mark it as compacted, so that clients reload their caches.
  bumpRevision: 0
