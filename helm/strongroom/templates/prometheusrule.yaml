{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "strongroom.fullname" $ }}
  labels:
    {{- include "strongroom.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $alerts := $.Files.Get "alerts.yaml" | fromYaml }}
  {{- with .runbookBaseUrl }}
  {{- $base := trimSuffix "/" . }}
  {{- range $alerts.groups }}
  {{- range .rules }}
  {{- $_ := set .annotations "runbook_url" (printf "%s/%s" $base .annotations.manual) }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
{{- end }}
