# Rendered by scripts/render-charts from chart 70103536bf6a6d6f
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
