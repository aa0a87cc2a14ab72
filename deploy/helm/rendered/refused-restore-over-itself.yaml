# Rendered by scripts/render-charts from chart 20810f13de633834
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
