# The values of the PostgreSQL chart.
patroni:
  # Keeps the database's objects apart from the application's, which are named after the release.
  scope: '{{ .Release.Name }}-db'
  databases:
  - name: guestbook
    owner: guestbook
  roles:
  - name: guestbook
