# This file lists every value of the chart. values.schema.json rejects any other.

# The number of members.
replicas: 3
# The cluster's name, which is also used to name its Kubernetes objects. The default is the release name. It can be a template, such
# as '{{ .Release.Name }}-db', which keeps a subchart's objects apart from the application's.
scope: ''

image:
  repository: patroni
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []
# The major version of a new cluster, if the image has several. If empty, it is the image's default. An existing cluster keeps its
# version until you run `patronictl upgrade`.
postgresVersion: ''

# The databases of your applications (docs/kubernetes-applications.md). They are created if they are missing, and never dropped.
#   - name: shop
#     owner: shop              # one of `roles`. The default is the superuser.
#     extensions: [pg_trgm]
databases: []
# Roles that can log in. Each gets a Secret with its password and connection URIs. The chart also sets the password of a role that
# already exists. Roles are never dropped, and memberships are never revoked.
#   - name: shop
#     database: shop           # the database in the URIs. The default is the first one that the role owns, or else the first one.
#     memberOf: [pg_monitor]
#     secretName: ''           # the default is SCOPE-role-NAME. It can be a template.
#     existingSecret: ''       # a Secret with the password. It can be a template. If empty, a password is generated once.
#     passwordKey: password    # the key in existingSecret
roles: []

# The dynamic configuration (Patroni's `bootstrap.dcs`), described in docs/configuration.md. Set PostgreSQL parameters and pg_hba
# here, under `postgresql`. Changes are applied to the running cluster without restarting pods (see applyDcs).
# Unless you set them here, a new cluster has `synchronous_mode: quorum`, `manage_synchronized_standby_slots: true`,
# `sealed_failover_silence: 2`, and a pg_hba that requires TLS for the superuser and for replication if the chart enables TLS.
dcs:
  # Without failsafe mode, an outage of the Kubernetes API server stops writes in every cluster.
  failsafe_mode: true
# If true, a Job applies `dcs` to the running cluster whenever `dcs`, `replicas` or the image changes. It restores the settings that you
# remove from `dcs`. It keeps other settings, and never changes `standby_cluster` or `pause`. With backups, it always sets `backup`.
applyDcs: true
# Each member's local configuration (docs/configuration.md), such as log, tags, bootstrap, watchdog and callbacks. It overrides the
# settings of the image and the chart. A change causes a rolling restart. The chart refuses `bootstrap.pg_hba`, so use
# `dcs.postgresql.pg_hba` instead.
config: {}

# The Kubernetes objects that serve as the distributed configuration store (DCS). If empty, a new cluster uses configmaps, and an
# existing cluster keeps its setting.
#   configmaps: Services select the leader by its pod's role label. A namespace administrator can install this.
#   endpoints: The leader writes its address into Endpoints, so clients are rerouted immediately after a failover. Installing
#     this requires permission to grant write access to Endpoints, which only cluster administrators have since Kubernetes 1.22.
# Never change this value for a running cluster, because its members would no longer see each other.
store: ''
# The headless Service that gives the pods their DNS names. If empty, a new cluster uses SCOPE-members (SCOPE-pods with
# `store: endpoints`), and an existing cluster keeps its Service. Set it to SCOPE-pods only if chart 1.0.0 installed the cluster with
# `store: configmaps` and you render the chart without access to Kubernetes, as Argo CD does.
podsService: ''
# With `lease`, the leader lock is a Lease, and EndpointSlices route clients to the leader. The other keys stay in `store`.
# If empty, the leader lock is in `store` too, and with `store: endpoints` the leader holds both locks. To migrate a running cluster,
# set `lease` and run `helm upgrade` twice. Each run restarts all pods (docs/kubernetes.md).
leaderObject: ''
# If you render the chart without access to Kubernetes (Argo CD), set this to true for the first of those two upgrades only.
changesOver: false
# Connect to the API servers directly instead of through the `kubernetes` Service, which shortens the delay if one of them fails.
# This requires a permission in the namespace `default` (rbac.apiServers), and is disabled without it. If empty, it is false, but a
# cluster from chart 3.4.0 or earlier keeps its setting.
bypassApiService: ''
# The values of the role label. Use `master` if your clients or Services still select that value. You can change them at any time.
leaderLabelValue: primary
standbyLeaderLabelValue: primary
followerLabelValue: replica

superuser: postgres
replicationUser: standby
# The username for restricted REST API requests.
restapiUser: patroni
# An additional role that can create databases and roles. If empty, none is created.
adminUser: ''
# If a password is empty, the chart generates 24 random characters once. Like the volumes, the passwords survive `helm uninstall`.
# If you render the chart without access to Kubernetes (helm template, Argo CD), set the passwords or, preferably, existingSecret.
# The chart refuses a password that differs from the one in an existing cluster's Secret (docs/kubernetes-operations.md).
passwords:
  superuser: ''
  replication: ''
  restapi: ''
  admin: ''
# An existing Secret with the keys superuser-password, replication-password, restapi-password and, for adminUser, admin-password.
existingSecret: ''

# TLS for the REST API and PostgreSQL. Members verify each other with this certificate, so monitor its expiry.
tls:
  # The source of the certificate. If empty, it is chart, but a cluster without TLS from chart 3.4.0 or earlier keeps none.
  #   chart: The chart generates a certificate that is valid for 100 years, and keeps it in the Secret SCOPE-tls.
  #   secret: The existing Secret `secretName` has tls.crt, tls.key and ca.crt, issued for the name SCOPE.NAMESPACE.svc.
  #   cert-manager: `issuer` issues the certificate. The issuer must provide its CA certificate, which ACME issuers do not.
  #   none: TLS is disabled. For a running cluster, see "Certificates" in docs/kubernetes-operations.md.
  from: ''
  secretName: ''
  issuer:
    name: ''
    kind: Issuer

storage:
  # If false, the data is in an emptyDir volume, and is deleted with the pod.
  persistent: true
  size: 5Gi
  # If empty, the default StorageClass is used.
  className: ''
  accessModes: [ReadWriteOnce]
  # A separate volume for each member's WAL. It cannot be removed later.
  wal:
    enabled: false
    size: 5Gi
    # If empty, storage.className is used.
    className: ''

# WAL archiving and backups with pgBackRest. See docs/backups.md.
backups:
  enabled: false
  # The repository: either S3-compatible object storage with TLS, or a ReadWriteMany volume (claimName).
  s3:
    bucket: ''
    # The host name, without https://.
    endpoint: ''
    region: us-east-1
    # Use host for Amazon S3. Most other services require path.
    uriStyle: path
    # Required with a bucket. It cannot be changed for an existing stanza.
    #   passphrase: pgBackRest encrypts the repository, and fails unless existingSecret sets repo1-cipher-pass.
    #   none: The chart does not require encryption. Anyone who can read the bucket can read an unencrypted backup.
    encryption: ''
  claimName: ''
  # An existing Secret with pgBackRest configuration files (*.conf), for the S3 keys and the encryption passphrase.
  existingSecret: ''
  # A backup starts at the first of these hours (UTC), and is retried until it succeeds. A full backup is taken every fullEveryDays,
  # and a differential one on the other days. `dcs.backup` overrides the schedule.
  hours: [1, 2, 3, 4]
  fullEveryDays: 7
  # The number of scheduled full backups to keep, with their differential backups and WAL. The recovery window is therefore at least
  # (keepFull - 1) * fullEveryDays days. Additional full backups do not shorten it.
  keepFull: 2
  # The cluster's name in the repository. The default is NAMESPACE.SCOPE.
  stanza: ''
  # Bootstrap a new cluster from the backups of this stanza. For point-in-time recovery, set a time with its time zone, such as
  # '2026-12-17 03:14:00+00'. Otherwise recovery continues to the end of the archive. A restore requires `enabled: true`.
  restore:
    stanza: ''
    time: ''
  # Other pgBackRest options, such as process-max and archive-push-queue-max.
  settings: {}
  # The resources of the container `backups`. Its requests reserve capacity in the pod, but scheduled backups run in the container
  # `patroni`, under the limits in `resources`.
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# The size of /dev/shm, which parallel queries use.
sharedMemory: 256Mi

# If true, OpenShift's restricted or restricted-v2 SCC assigns the user and the group.
openshift: false
user: 999
group: 999

# The resources of the container `patroni` and of the chart's init containers.
resources:
  requests:
    cpu: 100m
    memory: 256Mi
# The Jobs that apply `dcs`, `databases` and `roles`.
jobs:
  resources:
    requests:
      cpu: 10m
      memory: 64Mi

# Additional environment variables, as Kubernetes env entries.
env: []
# Additions to the pods, in the syntax of a Kubernetes pod spec.
podAnnotations: {}
podLabels: {}
extraInitContainers: []
extraContainers: []
extraVolumes: []
# Additional volume mounts of the patroni container.
extraVolumeMounts: []

nodeSelector: {}
tolerations: []
# Unless you set podAntiAffinity here, the members prefer to run on different nodes and in different zones.
affinity: {}
# An entry without a labelSelector selects this cluster's pods. Unless an entry has the topologyKey kubernetes.io/hostname, the chart
# adds one with ScheduleAnyway.
topologySpreadConstraints: []
# Use the node's label topology.kubernetes.io/zone as the member's `site`. If the zone cannot be determined, the pod does not start.
# If empty, the chart sets no site.
#   pod: Read the copy of the label that Kubernetes 1.35 and later add to the pod. This requires no permissions.
#   node: Read the Node, on any Kubernetes version. With rbac.create, the chart adds a ClusterRole with `get` on nodes, which
#     requires a cluster administrator.
siteFromZone: ''
priorityClassName: ''
# Limits the number of members that draining nodes can evict at the same time.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

updateStrategy: RollingUpdate
terminationGracePeriodSeconds: 120

serviceAccount:
  create: true
  # The default is the cluster's name.
  name: ''
rbac:
  create: true
  # With bypassApiService, create a Role in the namespace `default`, which requires a cluster administrator. Set this to false if you
  # have applied deploy/kubernetes/api-servers.yaml.
  apiServers: true
service:
  type: ClusterIP
  port: 5432
  annotations: {}
  # With `store: configmaps`, route to the leader's pod even if Kubernetes marks it as not ready. Set this to false while a member runs
  # Patroni, which leaves the leader label on a dead pod.
  publishNotReadyAddresses: true

# Run PgBouncer behind the Service SCOPE-pooler. It routes clients to the primary, and pauses them during a switchover.
# It uses transaction pooling, so use the other Services for session state (SET, LISTEN, advisory locks, prepared statements).
pgbouncer:
  enabled: false
  #   sidecar: PgBouncer runs in every member's pod. Replacing a pod closes the connections to its PgBouncer.
  #   deployment: PgBouncer runs in `replicas` pods of its own, so client connections survive the replacement of a member's pod.
  mode: sidecar
  replicas: 2
  # PgBouncer's image, as REPOSITORY:TAG. The default is `image`. Pin it, so that a new image for the members restarts no PgBouncer.
  image: ''
  # Settings for pgbouncer.ini, which override the chart's (templates/_pgbouncer.tpl).
  settings: {}
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# Restricts incoming connections. Members can always reach each other, and outgoing connections are not restricted.
networkPolicy:
  enabled: false
  # The NetworkPolicyPeers that can connect to PostgreSQL. If empty, anyone can.
  clients: []
  # The NetworkPolicyPeers that can reach the REST API and its metrics. If empty, only the members and the kubelet can.
  monitoring: []

# Objects for the Prometheus operator.
monitoring:
  podMonitor: false
  # Create the alerts that docs/troubleshooting.md#alerts describes.
  rules: false
  # The port name of a postgres_exporter sidecar (see extraContainers and cases/monitoring.yaml). The PodMonitor scrapes that port
  # too, which the alert PatroniArchivingFails requires.
  exporterPort: ''
  interval: 15s
  # The labels by which your Prometheus selects the PodMonitor and the PrometheusRule.
  labels: {}
  # The replay lag above which the alert PatroniReplicaBehind fires.
  lagBytes: 104857600
