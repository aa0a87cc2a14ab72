# yaml-language-server: $schema=/usr/share/patroni-swift/patroni.schema.json
# /etc/patroni/member.yml on every database node. A new replica is restored from the repository. If that fails, it is cloned
# from a running member.
postgresql:
  create_replica_methods: [pgbackrest, basebackup]
  pgbackrest:
    command: /usr/local/bin/patroni-backup replica
    # Keep the data directory, so that only the files that differ are restored.
    keep_data: true
