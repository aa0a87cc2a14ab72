# Rendered by scripts/render-charts from chart 8ea040d1e3cf76ab
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
