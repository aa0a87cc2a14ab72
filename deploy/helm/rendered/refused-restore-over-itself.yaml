# Rendered by scripts/render-charts from chart 54d8ff5c9f3e4d1a
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
