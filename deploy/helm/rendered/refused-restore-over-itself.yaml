# Rendered by scripts/render-charts from chart 017edac86d59876c
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
