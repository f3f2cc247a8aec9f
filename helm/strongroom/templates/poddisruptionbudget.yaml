{{- if ne (toString (.Values.podDisruptionBudget).enabled) "false" }}
# As many as the quorum can spare. A single node has none to spare, and would hold up every drain of
# its host for ever: it may go. A budget sees only its own release; `strongroom drain` protects the quorum across sites.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "strongroom.fullname" . }}
  labels: {{- include "strongroom.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ max 1 (div (sub (int .Values.replicas) 1) 2) }}
  selector:
    matchLabels: {{- include "strongroom.selector" . | nindent 6 }}
{{- end }}
