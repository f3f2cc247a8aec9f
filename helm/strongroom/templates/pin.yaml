{{/*
The PIN of a new release's embedded tokens.

A hook creates it at installation only, because another PIN would open no existing token. It is therefore in no
revision's manifest, and neither `helm upgrade`, `helm rollback` nor `helm uninstall` touches it.

Without a cluster (`helm template`, Argo CD) each rendering would make another PIN, so none is rendered.
*/}}
{{- if eq (include "strongroom.pin.state" .) "new" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "strongroom.pin.secretName" . }}
  labels: {{- include "strongroom.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    helm.sh/hook: pre-install
type: Opaque
data:
  pin: {{ randAlphaNum 48 | b64enc }}
{{- end }}
