{{- $arbiter := include "strongroom.arbiter" . -}}
{{- if not $arbiter -}}
# For callers: any node serves any call, and only those that can are listed.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "strongroom.fullname" . }}
  labels: {{- include "strongroom.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- include "strongroom.selector" . | nindent 4 }}
  ports:
    - name: api
      port: 8443
      targetPort: api
      appProtocol: https
    {{- range include "strongroom.protocols" . | fromYamlArray }}
    - name: {{ .name }}
      port: {{ .port }}
      targetPort: {{ .name }}
    {{- end }}
---
{{- end }}
# For peers: they must find one another before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "strongroom.headless" . }}
  labels:
    {{- include "strongroom.labels" . | nindent 4 }}
    strongroom/service: nodes
spec:
  clusterIP: None
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- include "strongroom.selector" . | nindent 4 }}
  ports:
    {{- if not $arbiter }}
    - name: api
      port: 8443
      targetPort: api
    {{- end }}
    - name: peers
      port: 8444
      targetPort: peers
    {{- if .Values.metrics.expose }}
    - name: admin
      port: 8445
      targetPort: admin
    {{- end }}
