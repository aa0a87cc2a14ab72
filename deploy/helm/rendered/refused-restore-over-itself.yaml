# Rendered by scripts/render-charts from chart 6a22bea87de082fd
# Refused: a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza
