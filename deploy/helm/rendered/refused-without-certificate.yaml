# Rendered by scripts/render-charts from chart b90e536612bf9a1a
# Refused: cannot generate the TLS certificate (tls.from: chart) without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new certificate. HINT: Set tls.from to secret (with tls.secretName), to cert-manager (with tls.issuer), or to none.
