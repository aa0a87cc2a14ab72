# Rendered by scripts/render-charts from chart 3cffa1a84768c021
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
