# Rendered by scripts/render-charts from chart bacec9b9447089ab
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
