# Rendered by scripts/render-charts from chart c1adab300ffa29f1
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
