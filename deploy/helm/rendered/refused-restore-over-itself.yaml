# Rendered by scripts/render-charts from chart c37e9bfc8f738cf4
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
