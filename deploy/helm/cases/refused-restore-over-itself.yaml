# A restored cluster cannot use the stanza that it was restored from, because the two histories would mix.
existingSecret: demo-passwords
tls: {from: none}
backups: {enabled: true, claimName: backups, restore: {stanza: databases.demo}}
