# Rendered by scripts/render-charts from chart a2093fb2f620cf2a
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
