# For production: quorum commit, and five members spread across zones, so that the cluster tolerates two failures.
replicas: 5
dcs:
  ttl: 20
  loop_wait: 5
  retry_timeout: 5
  synchronous_mode: quorum
  synchronous_node_count: 2
  synchronous_mode_strict: true
  postgresql:
    use_pg_rewind: true
    remove_data_directory_on_diverged_timelines: true
    parameters: {max_connections: 400, shared_buffers: 8GB, work_mem: 32MB, wal_compression: true, random_page_cost: 1.1}
    pg_hba:
    - hostssl all all 10.0.0.0/8 scram-sha-256
    - hostssl replication standby all scram-sha-256
config:
  tags: {clonefrom: true}
  log: {deduplicate_heartbeat_logs: true}
existingSecret: orders-passwords
tls: {from: secret, secretName: orders-tls}
storage: {size: 500Gi, className: fast}
sharedMemory: 2Gi
resources: {requests: {cpu: '4', memory: 16Gi}, limits: {memory: 16Gi}}
priorityClassName: databases
topologySpreadConstraints:
- {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
monitoring: {podMonitor: true, rules: true}
