# Rendered by scripts/render-charts from chart 6be3ba611e6fc183
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
