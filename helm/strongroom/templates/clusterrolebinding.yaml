{{- with (.Values.access).tokenReview }}
{{- if and .enabled (ne (toString .bind) "false") }}
# Lets the nodes ask whose a token is. Its name counts in all namespaces, so it has that of the release.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ printf "%s:%s:auth-delegator" $.Release.Namespace (include "strongroom.fullname" $) | quote }}
  labels: {{- include "strongroom.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
subjects:
  - kind: ServiceAccount
    name: {{ include "strongroom.fullname" $ }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- end }}
