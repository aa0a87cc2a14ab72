# Rendered by scripts/render-charts from chart b90e536612bf9a1a
# Refused: backups.s3.encryption is required. HINT: Set it to "passphrase", and put repo1-cipher-pass into backups.existingSecret. To store the backups unencrypted, or if the existing repository is unencrypted, set it to "none".
