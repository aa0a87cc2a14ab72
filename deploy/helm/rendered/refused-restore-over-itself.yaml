# Rendered by scripts/render-charts from chart 22d9e221a185a497
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
