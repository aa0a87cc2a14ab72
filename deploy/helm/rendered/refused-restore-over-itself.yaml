# Rendered by scripts/render-charts from chart d993e7a1bfc75067
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
