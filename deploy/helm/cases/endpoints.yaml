# For a cluster administrator: Endpoints as the DCS, direct connections to the API servers, and the role label that older Services
# select.
store: endpoints
bypassApiService: true
leaderLabelValue: master
standbyLeaderLabelValue: master
passwords: {superuser: s, replication: r, restapi: a}
tls: {from: none}
