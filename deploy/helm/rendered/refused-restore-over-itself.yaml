# Rendered by scripts/render-charts from chart 4dadfd29c2704c29
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
