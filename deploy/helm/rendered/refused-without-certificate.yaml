# Rendered by scripts/render-charts from chart a2093fb2f620cf2a
# Refused: cannot generate the TLS certificate (tls.from: chart) without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new certificate. HINT: Set tls.from to secret (with tls.secretName), to cert-manager (with tls.issuer), or to none.
