{{- include "patroni.complete" . -}}
{{- $name := include "patroni.certificates" . }}
{{- $hosts := include "patroni.hostNames" . | fromYamlArray }}
{{- if eq (include "patroni.tls" .) "chart" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
  annotations:
    # Kept, so that clients still trust a cluster that is reinstalled on its existing volumes.
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
data:
  {{- $there := lookup "v1" "Secret" .Release.Namespace $name | default dict }}
  {{- if dig "metadata" "annotations" "cert-manager.io/certificate-name" "" $there }}
  {{- printf "cannot use tls.from: chart, because the Secret %q has a certificate from cert-manager that would no longer be renewed. HINT: Keep tls.from: cert-manager, or replace the certificate as described under \"Certificates\" in docs/kubernetes-operations.md." $name | fail }}
  {{- else if $there.data }}
  {{- toYaml $there.data | nindent 2 }}
  {{- else if include "patroni.isOnline" . }}
  {{- $authority := genCA (printf "%s %s" .Release.Namespace (include "patroni.scope" .)) 36500 }}
  {{- $certificate := genSignedCert (first $hosts) list $hosts 36500 $authority }}
  ca.crt: {{ $authority.Cert | b64enc | quote }}
  tls.crt: {{ $certificate.Cert | b64enc | quote }}
  tls.key: {{ $certificate.Key | b64enc | quote }}
  {{- else }}
  {{- fail "cannot generate the TLS certificate (tls.from: chart) without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new certificate. HINT: Set tls.from to secret (with tls.secretName), to cert-manager (with tls.issuer), or to none." }}
  {{- end }}
{{- else if eq (include "patroni.tls" .) "cert-manager" }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  secretName: {{ $name | quote }}
  dnsNames: {{- toYaml $hosts | nindent 2 }}
  # Members also use the certificate as clients of each other.
  usages: [digital signature, key encipherment, server auth, client auth]
  issuerRef:
    name: {{ required "tls.issuer.name is required if tls.from is cert-manager" .Values.tls.issuer.name | quote }}
    kind: {{ .Values.tls.issuer.kind | quote }}
{{- end }}
