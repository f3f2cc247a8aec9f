{{- if not (include "strongroom.arbiter" .) -}}
# For pods of chart 0.1 alone: see _config_before.tpl.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "strongroom.fullname" . }}
  labels: {{- include "strongroom.labels" . | nindent 4 }}
data:
{{- range $ordinal := until (int .Values.replicas) }}
  {{ include "strongroom.fullname" $ }}-{{ $ordinal }}.toml: |
    {{- include "strongroom.before.config" (dict "root" $ "ordinal" $ordinal) | nindent 4 }}
{{- end }}
{{- end }}
