# Rendered by scripts/render-charts from chart f0d089980ad2840d
# Refused: a restored cluster writes a history of its own, which must not mix with the old one's: install it under another name, or set backups.stanza
