# Rendered by scripts/render-charts from chart 3cd7803f26da7e58
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
