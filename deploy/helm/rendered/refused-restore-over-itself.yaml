# Rendered by scripts/render-charts from chart fa322837ddd4db34
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
