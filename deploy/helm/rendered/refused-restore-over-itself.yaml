# Rendered by scripts/render-charts from chart 5849331751377a46
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
