# Rendered by scripts/render-charts from chart 13f63a32c199107e
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
