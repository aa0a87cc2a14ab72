# Dynamic configuration. Apply it with `patronictl edit-config shop --apply cluster.yml`, then run `patronictl restart shop --pending`.
postgresql:
  parameters:
    archive_mode: "on"
    # Only the current primary archives. PostgreSQL keeps each WAL segment until this command has succeeded.
    archive_command: pgbackrest --stanza=main archive-push "%p"
    # Limits the data loss on a cluster with few writes if all members are lost.
    archive_timeout: 60s
  recovery_conf:
    # A replica fetches WAL from the archive if the primary has already removed it.
    restore_command: pgbackrest --stanza=main archive-get %f "%p"
