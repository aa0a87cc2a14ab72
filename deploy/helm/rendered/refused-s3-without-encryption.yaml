# Rendered by scripts/render-charts from chart 7b3e6a7097cb287d
# Refused: backups.s3.encryption is required. HINT: Set it to "passphrase", and put repo1-cipher-pass into backups.existingSecret. To store the backups unencrypted, or if the existing repository is unencrypted, set it to "none".
