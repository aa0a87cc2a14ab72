# Rendered by scripts/render-charts from chart 58b93ca53f38ffce
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
