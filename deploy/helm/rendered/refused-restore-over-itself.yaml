# Rendered by scripts/render-charts from chart 71cc86969c3fdb09
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
