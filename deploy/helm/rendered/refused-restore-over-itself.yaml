# Rendered by scripts/render-charts from chart b90e536612bf9a1a
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
