# docs/operations/kubernetes.md in Quorate's repository explains these values.
# Change a count of members only with `helm upgrade`, never with `kubectl scale` or an autoscaler.

image:
  # No image is published. Load the one from dist/ into your nodes, or push it to your registry.
  repository: quorate
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# TLS for clients, mutual TLS between members, and authentication.
secure:
  # Without it, the servers run with --insecure: whoever reaches a pod can read and change everything. It cannot change
  # after the installation.
  enabled: true
  # A Secret with a CA's certificate in tls.crt and its key in tls.key. Empty: the chart generates one and keeps it.
  caSecret: ""
  # More DNS names or IP addresses under which clients reach the members, such as a load balancer's.
  extraNames: []

# Settings of `quorate serve` for all members, by the name of the flag. A group's `config` overrides them.
# With secure.enabled, `backup-to` needs `backup-encrypt-to`, or `backup-unencrypted: true`.
config:
  auto-compaction-retention: 1h

# A member whose files are damaged or gone sets them aside and rejoins under a new ID, while the others have a quorum.
autoRepair: false

# Begins the cluster with a backup, if no pod has data. It uses the voters' environment, volumes and service account.
restore:
  # s3://BUCKET/PREFIX or the directory of scheduled backups, one backup in it, or a snapshot file. Empty: no restore.
  from: ""
  # The revision or the time to restore, such as "2030-01-31T14:05:00Z". Neither: the newest state.
  toRevision: 0
  toTime: ""
  # The cluster whose backups to use, if the location has those of several.
  clusterId: ""
  # For encrypted backups, a Secret with the private key in backup.key.
  identitySecret: ""
  # null: the revision rises to the time in microseconds, so that no fencing token repeats, and the history is compacted.
  # A number is added instead; 0 makes an exact copy, which issues tokens again.
  bumpRevision: null
  # More flags of `quorate snapshot restore`, such as --skip-hash-check.
  extraArgs: []

# More environment variables for the members, as a container's `env` and `envFrom`. A group's own override them.
extraEnv: []
envFrom: []

# More files for the members, such as the secrets of single sign-on.
extraVolumes: []
extraVolumeMounts: []

# The members' service account, such as one with a cloud role for backups.
serviceAccount:
  create: false
  # Empty: with `create`, the name of the voters' StatefulSet. Without it, the members have no account of their own.
  name: ""
  annotations: {}

# The members that vote in Raft.
voters:
  # 1, 3, 5 or 7.
  replicas: 3
  # Whether the voters also hold registry slots, and also serve clients.
  data: true
  sessions: true
  config: {}
  # Flags that have no setting, such as --force-new-cluster.
  extraArgs: []
  # Only the voters need the credentials for backups.
  extraEnv: []
  envFrom: []
  # RollingUpdate, or OnDelete to restart the pods yourself.
  updateStrategy: RollingUpdate
  # Kubernetes rejects a later change. Every member, in every group, stores all keys; the default quota is 8GiB.
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Members that only hold registry slots. Together with the session nodes, at most 127.
data:
  replicas: 0
  config: {}
  extraArgs: []
  extraEnv: []
  envFrom: []
  updateStrategy: RollingUpdate
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Members that only serve clients.
session:
  replicas: 0
  config: {}
  extraArgs: []
  extraEnv: []
  envFrom: []
  updateStrategy: RollingUpdate
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Edge nodes: servers without a disk that are no members, so Kubernetes may add and remove them freely.
edge:
  enabled: false
  # Deployment: a pool to which the members send SDK clients. DaemonSet: a local agent on every node.
  kind: Deployment
  # With secure.enabled, a Secret with the output of `quorate token create --role edge` in the key `token`.
  tokenSecret: ""
  # Whether to serve DNS on port 8600, and Consul's API on port 8500.
  dns: false
  consul: false
  # For a Deployment. The autoscaler needs a metrics server; without the autoscaler, there are minReplicas pods.
  autoscaling:
    enabled: true
    minReplicas: 2
    maxReplicas: 10
    # In percent of resources.requests.cpu.
    targetCPUUtilization: 70
  # For a DaemonSet: also open the ports on each node's address. The baseline Pod Security Standard forbids that.
  hostPorts: false
  # The `from` of a NetworkPolicy for all their ports. Empty: no policy.
  allowFrom: []
  # Settings of `quorate edge`, by the name of the flag. The top-level `config` does not apply.
  config: {}
  # As at the top level, whose values are only for the members.
  extraEnv: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  serviceAccount: {create: false, name: "", annotations: {}}
  resources:
    requests: {cpu: 250m, memory: 128Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # A Secret with a credentials file in credentials.pem. Without it, Prometheus gets no metrics of single services.
  credentialsSecret: ""

# The Job that drains and removes members before an upgrade or a rollback. It uses the voters' node settings.
resize:
  enabled: true
  # Keep it at least a minute below the --timeout of helm, which is 5m by default.
  timeoutSeconds: 240
  # Also follow `kubectl scale`. The members' pods and a Deployment then get a token that can read the replica counts.
  followReplicas: false
  # The Job does not get the top-level podAnnotations, because an injected sidecar can keep it from finishing.
  podAnnotations: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}

# Registers this Kubernetes cluster's EndpointSlices as instances. See docs/guides/kubernetes-sync.md.
sync:
  enabled: false
  # This Kubernetes cluster's name, which marks its instances. No two clusters may share one.
  cluster: ""
  # The namespaces to read. Empty: the release's own.
  namespaces: []
  allNamespaces: false
  # A label selector for Services. Empty: all.
  selector: ""
  # Whether to read the pods' labels, for versions. It takes the right to list and watch pods.
  readPods: true
  # With secure.enabled, a Secret with the sync's credentials file in credentials.pem.
  credentialsSecret: ""
  # More flags of `quorate sync kubernetes`, such as --copy-label=lane.
  extraArgs: []
  # As at the top level, whose values are only for the members.
  extraEnv: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  serviceAccount: {create: true, name: "", annotations: {}}
  replicas: 2
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# How strictly each group is spread: ScheduleAnyway or DoNotSchedule.
spread:
  zones: ScheduleAnyway
  nodes: ScheduleAnyway

podAnnotations: {}
podLabels: {}
priorityClassName: ""
# How long a restarted pod must be ready before a rolling update restarts the next one.
minReadySeconds: 10
terminationGracePeriodSeconds: 30

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# "[::]" in an IPv6 cluster.
listenHost: 0.0.0.0
# These two are part of the members' addresses. Do not change them after the installation.
clusterDomain: cluster.local
fullnameOverride: ""
