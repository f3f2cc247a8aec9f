{{- /* One Service for each host, not for each replica: a pod that a scale-down removes needs its Service to drain. */}}
{{- range $ordinal, $host := (.Values.external).hosts }}
{{- $external := $.Values.external }}
{{- $pod := printf "%s-%d" (include "strongroom.fullname" $) $ordinal }}
{{- /* Expanding in JSON keeps a value quoted, whatever the host looks like. */}}
{{- $expanded := pick $external "annotations" "spec" | toJson | replace "{pod}" $pod | replace "{host}" $host | fromJson }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels: {{- include "strongroom.labels" $ | nindent 4 }}
  {{- with $expanded.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $external.type | default "LoadBalancer" }}
  {{- with $expanded.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  # A member becomes ready only after its peers have reached it.
  publishNotReadyAddresses: true
  selector:
    {{- include "strongroom.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    {{- range $listener := ternary (list "api" "peers") (list "peers") (empty (include "strongroom.arbiter" $)) }}
    {{- $port := include "strongroom.external.port" (dict "root" $ "ordinal" $ordinal "listener" $listener) }}
    - name: {{ $listener }}
      port: {{ $port }}
      targetPort: {{ $listener }}
      {{- if $external.firstNodePort }}
      nodePort: {{ $port }}
      {{- end }}
    {{- end }}
{{- end }}
