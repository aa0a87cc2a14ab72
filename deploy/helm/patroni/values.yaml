# All values, with what they mean. values.schema.json refuses any other. The cluster (scope) is called like the release unless
# `scope` says otherwise.

# How many members.
replicas: 3
# The cluster's name, by which its objects are called; default: the release's name.
scope: ''

image:
  repository: patroni
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# What all members share: Patroni's `bootstrap.dcs`, see "Shared by the cluster" in docs/configuration.md. PostgreSQL's parameters
# and pg_hba belong here, under `postgresql`. A change is brought to the running cluster without restarting a pod (applyDcs).
dcs:
  # Without it an outage of the API server stops the writes of all clusters at once.
  failsafe_mode: true
# true: a Job lays `dcs` over what the running cluster has, each time that `dcs` or the image has changed. Settings that are not in
# `dcs` stay as they are, and so do `standby_cluster` and `pause`, which belong to whoever operates the cluster.
applyDcs: true
# Everything else that a member's own configuration may say (docs/configuration.md): log, tags, bootstrap, watchdog, callbacks, …
# It wins over the image's and the chart's. A change restarts the pods, one after the other.
config: {}

# Where the cluster's state is. Empty: configmaps, and for a running cluster where it is.
# configmaps: Services find the leader by its pod's role label, through the readiness of pods. A namespace's administrator
# can install it.
# endpoints: the leader's address is written into Endpoints, a failover reaches clients at once. Installing it takes the right to
# grant writing Endpoints, which from Kubernetes 1.22 on only administrators of the whole cluster have.
# Never change it for a running cluster: its members would no longer see each other.
store: ''
# The headless Service that gives the pods their names. Empty: SCOPE-members, SCOPE-pods with `store: endpoints`, and for a running cluster
# what it has. To be said only where nobody can be asked (Argo CD), for a cluster that chart 1.0.0 has installed with `store: configmaps`:
# SCOPE-pods.
podsService: ''
# lease: the lock is a Lease, and EndpointSlices lead to the leader; the rest stays where `store` says. Empty: the lock is where the
# rest is, but for a new cluster with `store: endpoints` on Kubernetes 1.33 and newer, where Endpoints are deprecated: it takes the Lease.
# A running cluster changes over by `lease` and two times `helm upgrade`, each with a restart of all pods (docs/kubernetes.md).
leaderObject: ''
# For what renders without a Kubernetes cluster (Argo CD): true during the first of these two steps, then false again.
changesOver: false
# Talk to the API servers themselves instead of the `kubernetes` Service: a dead one costs less time. Needs a right in namespace
# `default` (rbac.apiServers), and is off without it. Empty: false for a new cluster, and unchanged for an existing one.
bypassApiService: ''
# Role labels; `master` where clients or Services still select that.
leaderLabelValue: primary
standbyLeaderLabelValue: primary
followerLabelValue: replica

superuser: postgres
replicationUser: standby
# Who may change things over the REST API.
restapiUser: patroni
# A user who may create databases and roles; empty: none.
adminUser: ''
# Passwords. Empty: 24 random characters, made once and kept, also by `helm uninstall`, as the volumes are. That needs a
# Kubernetes cluster to ask; what renders without one (helm template, Argo CD) has to be given them, or better existingSecret.
passwords:
  superuser: ''
  replication: ''
  restapi: ''
  admin: ''
# Or a Secret of yours with superuser-password, replication-password, restapi-password (and admin-password).
existingSecret: ''

# TLS of the REST API and of PostgreSQL. Members trust each other by it, so it must not expire unseen.
tls:
  # Empty: chart; for a running cluster what it has, which was `none` in chart 1.0.0.
  # chart: a certificate for 100 years, made once and kept like the passwords, in the Secret SCOPE-tls.
  # secret: the Secret `secretName` of yours, with tls.crt, tls.key and ca.crt, for the name SCOPE.NAMESPACE.svc.
  # cert-manager: a Certificate of `issuer`, which must be one that tells its CA (not ACME).
  # none: neither of both speaks TLS.
  from: ''
  secretName: ''
  issuer:
    name: ''
    kind: Issuer

storage:
  # false: an emptyDir; what a pod holds goes with it.
  persistent: true
  size: 5Gi
  # Empty: the cluster's default.
  className: ''
  accessModes: [ReadWriteOnce]

# Archiving and backups with pgBackRest: docs/backups.md has the commands.
backups:
  enabled: false
  # Where to: an S3-compatible store that speaks TLS, or a volume that all members can write to (ReadWriteMany).
  s3:
    bucket: ''
    # Without https://.
    endpoint: ''
    region: us-east-1
    # host: Amazon's way to name the bucket.
    uriStyle: path
  claimName: ''
  # A Secret of yours with files *.conf in pgBackRest's own words: keys of the store, a phrase for encryption.
  existingSecret: ''
  # In which hours of the day (UTC) backups begin: a full one every so many days, on the other days what has changed since.
  hours: [1, 2, 3, 4]
  fullEveryDays: 7
  # How many full ones stay, each with what belongs to it.
  keepFull: 2
  # The cluster's name in the repository; default: NAMESPACE.SCOPE.
  stanza: ''
  # A new cluster begins with the data of this one: its name in the repository, and a time with its zone ('2026-12-17 03:14:00+00');
  # without a time it takes all there is.
  restore:
    stanza: ''
    time: ''
  # Other options of pgBackRest: process-max, archive-push-queue-max, …
  settings: {}
  # Of the container that makes the backups; a limit keeps them from taking the primary's processor.
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# /dev/shm, for parallel queries.
sharedMemory: 256Mi

# true: users, groups and seccomp are left to OpenShift's restricted or restricted-v2 SCC.
openshift: false
user: 999
group: 999

resources:
  requests:
    cpu: 100m
    memory: 256Mi

# More variables, as Kubernetes' env entries.
env: []
# Added to the pods, as Kubernetes writes them.
podAnnotations: {}
podLabels: {}
extraInitContainers: []
extraContainers: []
extraVolumes: []
# Where the patroni container has them.
extraVolumeMounts: []

nodeSelector: {}
tolerations: []
# Empty: members avoid each other's nodes.
affinity: {}
# Members are counted by this chart: an entry without labelSelector means this cluster's.
topologySpreadConstraints: []
priorityClassName: ''
# How many members a drain of nodes may take away at once.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

updateStrategy: RollingUpdate
terminationGracePeriodSeconds: 120

serviceAccount:
  create: true
  # Default: the cluster's name.
  name: ''
rbac:
  create: true
  # With bypassApiService: a Role in namespace `default`, which takes an administrator of the whole cluster. false where
  # deploy/kubernetes/api-servers.yaml has granted it to all.
  apiServers: true
service:
  type: ClusterIP
  port: 5432
  annotations: {}

# PgBouncer beside each member, behind the Service SCOPE-pooler: it leads to the primary, and lets clients wait while that changes.
# It pools transactions, so what belongs to a session (SET, LISTEN, advisory locks, prepared statements) is for the other Services.
pgbouncer:
  enabled: false
  # Of its own pgbouncer.ini, over the chart's (templates/_pgbouncer.tpl).
  settings: {}
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# Who may connect. Members always reach each other; leaving the pods is not restricted.
networkPolicy:
  enabled: false
  # Kubernetes' NetworkPolicyPeers. Clients of PostgreSQL; empty: everybody.
  clients: []
  # Who reads metrics and may call the REST API; empty: only members (and the kubelet, which no policy keeps out).
  monitoring: []

# For the Prometheus operator.
monitoring:
  podMonitor: false
  # Alerts: docs/kubernetes-operations.md says what each means.
  rules: false
  # Where a postgres_exporter of yours answers (extraContainers, cases/monitoring.yaml): its port's name. It is read too, and you are
  # told when PostgreSQL can't archive.
  exporterPort: ''
  interval: 15s
  # By which your Prometheus selects both.
  labels: {}
  # A replica that is further behind is told of.
  lagBytes: 104857600
