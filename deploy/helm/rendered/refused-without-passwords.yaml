# Rendered by scripts/render-charts from chart f0d089980ad2840d
# Refused: passwords.superuser is empty, and rendering without a Kubernetes cluster (helm template, Argo CD, --dry-run=client) would make a new password each time, with which members can't log in: set existingSecret to the name of a Secret, or passwords.superuser
