# Rendered by scripts/render-charts from chart 89d18a859ba18f28
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
