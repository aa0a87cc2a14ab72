# Clients connect through PgBouncer, which pauses them during a switchover.
existingSecret: demo-passwords
tls: {from: secret, secretName: demo-tls}
pgbouncer: {enabled: true, settings: {default_pool_size: 50, max_client_conn: 2000}}
networkPolicy: {enabled: true, clients: [{podSelector: {matchLabels: {app: shop}}}]}
