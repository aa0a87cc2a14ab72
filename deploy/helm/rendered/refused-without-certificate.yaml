# Rendered by scripts/render-charts from chart d993e7a1bfc75067
# Refused: cannot generate the TLS certificate (tls.from: chart) without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new certificate. HINT: Set tls.from to secret (with tls.secretName), to cert-manager (with tls.issuer), or to none.
