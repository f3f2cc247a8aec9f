{{/* The credentials that nodes present to other services and to KMIP and AWS clients, as sources of a projected volume. Empty if there are none. */}}
{{- define "strongroom.outbound.sources" -}}
{{- with (.Values.outbound).proxySecretName }}
- secret:
    name: {{ quote . }}
    items: [{key: credentials, path: proxy}]
{{- end }}
{{- with (.Values.audit).clientCertificateSecretName }}
- secret:
    name: {{ quote . }}
    items: [{key: tls.crt, path: sinks.crt}, {key: tls.key, path: sinks.key}]
{{- end }}
{{- with (.Values.kmip).certificateSecretName }}
- secret:
    name: {{ quote . }}
    items: [{key: tls.crt, path: kmip.crt}, {key: tls.key, path: kmip.key}]
{{- end }}
{{- with (.Values.aws).certificateSecretName }}
- secret:
    name: {{ quote . }}
    items: [{key: tls.crt, path: aws.crt}, {key: tls.key, path: aws.key}]
{{- end }}
{{- with (.Values.aws).clientCaSecretName }}
- secret:
    name: {{ quote . }}
    items: [{key: ca.crt, path: aws-client-ca.crt}]
{{- end }}
{{- with (.Values.backup).s3 }}
{{- if .role }}
- serviceAccountToken:
    path: backup-token
    audience: {{ .audience | default "sts.amazonaws.com" | quote }}
    expirationSeconds: 3600
{{- end }}
{{- /* Optional, because a node must serve its keys even if it cannot back them up. */}}
{{- with .secretName }}
- secret:
    name: {{ quote . }}
    optional: true
    items: [{key: credentials, path: backup-credentials}]
{{- end }}
{{- with .caSecretName }}
- secret:
    name: {{ quote . }}
    optional: true
    items: [{key: ca.crt, path: backup-ca.crt}]
{{- end }}
{{- end }}
{{- /* Optional, because a signing token's failure must affect only its keys. */}}
{{- range $name, $token := .Values.signingTokens }}
- secret:
    name: {{ quote $token.pinSecret.name }}
    optional: true
    items: [{key: {{ $token.pinSecret.key | default "pin" | quote }}, path: signing-{{ $name }}.pin}]
{{- end }}
{{- range $index, $reviewer := (.Values.access).reviewers }}
- secret:
    name: {{ quote $reviewer.secretName }}
    items: [{key: token, path: reviewer-{{ $index }}}]
{{- end }}
{{- end -}}
