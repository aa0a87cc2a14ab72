{{/*
The init container for siteFromZone. It writes `site` into the configuration directory that the image's entrypoint completes later.
Unlike an environment variable set by a wrapper, the file also applies to commands that are run with `kubectl exec`.
*/}}
{{- define "patroni.siteContainer" -}}
{{- if hasKey .Values.config "site" -}}
{{- fail "cannot use siteFromZone together with config.site. HINT: Remove one of the two." -}}
{{- end -}}
{{- range .Values.env -}}
{{- if has .name (list "PATRONI_SITE" "PATRONI_CONFIG_FILE" "PATRONI_RUN_DIR") -}}
{{- printf "cannot use siteFromZone together with %s in env, because the agent would ignore the zone. HINT: Remove one of the two." .name | fail -}}
{{- end -}}
{{- end -}}
- name: site
  image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
  securityContext: {{- include "patroni.containerSecurity" . | nindent 4 }}
  terminationMessagePolicy: FallbackToLogsOnError
  command:
  - python3
  - -c
  - |
    import json, os, pathlib, sys
    label, node = 'topology.kubernetes.io/zone', os.environ['NODE_NAME']

    def fail(reason, hint):
        sys.exit(f'could not determine the zone of node "{node}": {reason}\nHINT: {hint}')
    {{- if eq .Values.siteFromZone "pod" }}

    zone = os.environ['POD_ZONE']
    if not zone:
        fail(f'the pod has no label "{label}"',
             'Before Kubernetes 1.35, set siteFromZone to "node". Otherwise, label the node. Then delete this pod.')
    {{- else }}

    import http.client, ssl
    account = pathlib.Path('/var/run/secrets/kubernetes.io/serviceaccount')
    try:
        token = (account / 'token').read_text().strip()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.load_verify_locations(account / 'ca.crt')
        api = http.client.HTTPSConnection(
            os.environ['KUBERNETES_SERVICE_HOST'], int(os.environ['KUBERNETES_SERVICE_PORT']), context=tls, timeout=10)
        api.request('GET', f'/api/v1/nodes/{node}', headers={'Authorization': f'Bearer {token}'})
        response = api.getresponse()
        if response.status != 200:
            fail(f'the API server returned {response.status} {response.reason}',
                 'Check that the ServiceAccount has the permission "get" on "nodes".')
        zone = json.load(response)['metadata'].get('labels', {}).get(label)
    except (OSError, ValueError, http.client.HTTPException) as error:
        fail(error, 'Check that the pod has a ServiceAccount token and can connect to the API server.')
    if not zone:
        fail(f'the node has no label "{label}"', f'Run "kubectl label node {node} {label}=ZONE".')
    {{- end }}

    directory = pathlib.Path('/run/patroni/patroni.yml')
    directory.mkdir(mode=0o700, exist_ok=True)
    (directory / '1-site.yml').write_text(f'site: {json.dumps(zone)}\n')
    print(f'using zone "{zone}" of node "{node}" as the site')
  env:
  - name: NODE_NAME
    valueFrom:
      fieldRef:
        fieldPath: spec.nodeName
  {{- if eq .Values.siteFromZone "pod" }}
  - name: POD_ZONE
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['topology.kubernetes.io/zone']
  {{- end }}
  {{- with .Values.resources }}
  resources: {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeMounts:
  - name: run
    mountPath: /run/patroni
{{- end -}}
