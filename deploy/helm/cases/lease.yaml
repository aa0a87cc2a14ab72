# A migration from Endpoints to a Lease that is in progress, on OpenShift.
store: endpoints
leaderObject: lease
changesOver: true
bypassApiService: true
openshift: true
passwords: {superuser: s, replication: r, restapi: a}
tls: {from: secret, secretName: demo-tls}
