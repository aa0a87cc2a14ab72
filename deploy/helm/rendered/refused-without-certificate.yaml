# Rendered by scripts/render-charts from chart f0d089980ad2840d
# Refused: tls.from is chart, and rendering without a Kubernetes cluster (helm template, Argo CD, --dry-run=client) would make a new certificate each time: set tls.from to secret (with tls.secretName), to cert-manager (with tls.issuer), or to none
