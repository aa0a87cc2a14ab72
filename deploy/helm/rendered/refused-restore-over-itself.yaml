# Rendered by scripts/render-charts from chart f10b2ae00825a046
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
