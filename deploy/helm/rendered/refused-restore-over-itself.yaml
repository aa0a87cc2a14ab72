# Rendered by scripts/render-charts from chart 7b3e6a7097cb287d
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
