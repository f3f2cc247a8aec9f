{{- with (.Values.tls.certManager).issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "strongroom.fullname" $ }}
  labels: {{- include "strongroom.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "strongroom.tls" $ }}
  issuerRef: {{- toYaml . | nindent 4 }}
  usages: [digital signature, server auth]
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  {{- with $.Values.tls.certManager.dnsNames }}
  dnsNames: {{- toYaml . | nindent 4 }}
  {{- else }}
  {{- $addresses := list "127.0.0.1" "::1" }}
  dnsNames:
    - localhost
    {{- $names := include "strongroom.names" (dict "root" $ "pod" "*") | fromJsonArray }}
    {{- range concat $names (($.Values.external).hosts | default list) | uniq }}
    {{- if or (contains ":" .) (regexMatch "^[0-9.]+$" .) }}
    {{- $addresses = append $addresses . }}
    {{- else }}
    - {{ . | quote }}
    {{- end }}
    {{- end }}
  ipAddresses: {{- toYaml $addresses | nindent 4 }}
  {{- end }}
{{- end }}
