# Rendered by scripts/render-charts from chart 019c01f772c999aa
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
