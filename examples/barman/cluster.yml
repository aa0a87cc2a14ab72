# Dynamic configuration. Apply it with `patronictl edit-config shop --apply cluster.yml`.
slots:
  # The primary retains WAL until Barman has received it. The agents also create and advance the slot on the replicas.
  barman: {type: physical}
