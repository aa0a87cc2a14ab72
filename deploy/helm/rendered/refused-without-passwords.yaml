# Rendered by scripts/render-charts from chart 58b93ca53f38ffce
# Refused: passwords.superuser is empty, and rendering without a Kubernetes cluster (helm template, Argo CD, --dry-run=client) would make a new password each time, with which members cannot authenticate: set existingSecret to the name of a Secret, or passwords.superuser
