# Every value differs from its default.
replicas: 5
scope: batman
dcs: {failsafe_mode: false, standby_cluster: {host: other.example.org}, postgresql: {pg_hba: [host all all all md5]}}
applyDcs: false
config:
  log: {level: DEBUG}
  watchdog: {mode: 'off'}
  restapi: {verify_client: optional}
  bootstrap: {method: backup, backup: {command: /scripts/restore}, initdb: [{encoding: UTF8}, data-checksums]}
store: endpoints
bypassApiService: true
image: {repository: registry.example.org/db/patroni, tag: '17', pullPolicy: Always, pullSecrets: [{name: pull}]}
leaderLabelValue: master
standbyLeaderLabelValue: master
followerLabelValue: standby
superuser: root
replicationUser: repl
restapiUser: api
adminUser: owner
existingSecret: mine
tls: {from: cert-manager, issuer: {name: company, kind: ClusterIssuer}}
storage: {size: 100Gi, className: fast, accessModes: [ReadWriteOncePod]}
sharedMemory: 1Gi
user: 5000
group: 5000
resources: {requests: {cpu: '2', memory: 4Gi}, limits: {memory: 4Gi}}
jobs: {resources: {limits: {memory: 128Mi}}}
env: [{name: PATRONI_KUBERNETES_TMP_ROLE_LABEL, value: old-role}]
podAnnotations: {prometheus.io/scrape: 'true', prometheus.io/port: '8008'}
podLabels: {team: db}
extraInitContainers:
- name: wait
  image: busybox
  command: [sleep, '1']
  securityContext: {readOnlyRootFilesystem: true}
extraContainers:
- name: logs
  image: busybox
  command: [tail, -f, /logs/x]
  securityContext: {readOnlyRootFilesystem: true}
  volumeMounts: [{name: scripts, mountPath: /logs}]
extraVolumes: [{name: scripts, configMap: {name: scripts, defaultMode: 493}}]
extraVolumeMounts: [{name: scripts, mountPath: /scripts}]
nodeSelector: {disk: ssd}
tolerations: [{key: database, operator: Exists, effect: NoSchedule}]
affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}]}}}
priorityClassName: databases
updateStrategy: OnDelete
terminationGracePeriodSeconds: 600
podDisruptionBudget: {maxUnavailable: 2}
topologySpreadConstraints: [{topologyKey: zone, maxSkew: 2, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {a: b}}}]
serviceAccount: {create: false, name: db}
rbac: {apiServers: false}
networkPolicy: {enabled: true}
pgbouncer:
  enabled: true
  settings: {pool_mode: statement, max_packet_size: 2000000000}
  service: {type: NodePort, annotations: {team: db}}
  resources: {limits: {memory: 1Gi}}
monitoring: {podMonitor: true, rules: true, interval: 1m, labels: {prometheus: main}, lagBytes: 5}
service: {type: LoadBalancer, port: 6432, annotations: {service.beta.kubernetes.io/aws-load-balancer-internal: 'true'}}
