# Rendered by scripts/render-charts from chart 8193d16828358c1c
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
