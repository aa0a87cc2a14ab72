# Rendered by scripts/render-charts from chart cede4dcb7a0421c5
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
