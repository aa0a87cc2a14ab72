# Rendered by scripts/render-charts from chart 0d2b29f210a913ee
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
