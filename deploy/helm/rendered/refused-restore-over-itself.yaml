# Rendered by scripts/render-charts from chart ebdd8858d6909a01
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
