# Databases and roles for an application, a pooler that outlives the members' pods, and a volume for WAL.
existingSecret: shop-passwords
tls: {from: none}
databases:
- {name: shop, owner: shop, extensions: [pg_trgm]}
roles:
- name: shop
- {name: shop_reports, memberOf: [pg_read_all_data], existingSecret: reports}
pgbouncer: {enabled: true, mode: deployment}
storage:
  wal: {enabled: true}
networkPolicy: {enabled: true}
