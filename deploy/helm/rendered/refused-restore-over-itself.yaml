# Rendered by scripts/render-charts from chart 988b1f64d35f2988
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
