# Rendered by scripts/render-charts from chart 320d3d438e6f7f48
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
