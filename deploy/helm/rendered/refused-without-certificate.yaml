# Rendered by scripts/render-charts from chart 58b93ca53f38ffce
# Refused: tls.from is chart, and rendering without a Kubernetes cluster (helm template, Argo CD, --dry-run=client) would make a new certificate each time: set tls.from to secret (with tls.secretName), to cert-manager (with tls.issuer), or to none
