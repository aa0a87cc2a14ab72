# Rendered by scripts/render-charts from chart 54d8ff5c9f3e4d1a
# Refused: passwords.superuser is empty, and the chart cannot generate it without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new password, and the members could not authenticate. HINT: Either set existingSecret to the name of a Secret, or passwords.superuser to a password.
