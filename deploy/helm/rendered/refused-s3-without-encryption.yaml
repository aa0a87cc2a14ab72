# Rendered by scripts/render-charts from chart 019c01f772c999aa
# Refused: backups.s3.encryption is required. HINT: Set it to "passphrase", and put repo1-cipher-pass into backups.existingSecret. To store the backups unencrypted, or if the existing repository is unencrypted, set it to "none".
