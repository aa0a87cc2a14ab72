# The application writes a row every second. It uses psql from the PostgreSQL image, so that the example needs no other image.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name | quote }}
spec:
  selector:
    matchLabels: {app: {{ .Release.Name | quote }}}
  template:
    metadata:
      labels: {app: {{ .Release.Name | quote }}}
    spec:
      containers:
      - name: guestbook
        image: '{{ .Values.patroni.image.repository }}:{{ .Values.patroni.image.tag }}'
        imagePullPolicy: IfNotPresent
        command:
        - sh
        - -c
        - |
          trap exit TERM
          until psql "$DATABASE_URL" -c 'CREATE TABLE IF NOT EXISTS visits (id uuid PRIMARY KEY, at timestamptz)'; do sleep 1; done
          while sleep 1; do psql "$DATABASE_URL" -Atqc 'INSERT INTO visits VALUES (gen_random_uuid(), now()) RETURNING id'; done
        env:
        # The container starts when this key exists, which is when the database is ready.
        - name: DATABASE_URL
          valueFrom:
            secretKeyRef:
              name: '{{ .Release.Name }}-db-role-guestbook'
              key: libpq-uri
        - name: PGCONNECT_TIMEOUT
          value: '3'
