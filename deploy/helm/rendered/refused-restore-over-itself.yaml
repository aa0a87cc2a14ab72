# Rendered by scripts/render-charts from chart 16b11300416cbb49
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
