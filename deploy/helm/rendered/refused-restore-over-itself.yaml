# Rendered by scripts/render-charts from chart c8e5204390617fcb
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
