# Members are spread across availability zones, and each zone is a site. Before Kubernetes 1.35, use `siteFromZone: node`.
siteFromZone: pod
topologySpreadConstraints:
- {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
dcs:
  synchronous_cross_site: prefer_remote
existingSecret: demo-passwords
tls: {from: secret, secretName: demo-certificate}
