# Rendered by scripts/render-charts from chart b90e536612bf9a1a
# Refused: passwords.superuser is empty, and the chart cannot generate it without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new password, and the members could not authenticate. HINT: Either set existingSecret to the name of a Secret, or passwords.superuser to a password.
