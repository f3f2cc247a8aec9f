{{/* Helpers for the Job that applies configuration files. */}}

{{/* Not empty if the release has files to apply. */}}
{{- define "strongroom.apply.enabled" -}}
{{- if or (.Values.apply).files (.Values.apply).configMapName -}}
yes
{{- end -}}
{{- end -}}

{{/* The labels of the Job's pod, which the Services and the disruption budget must not select. */}}
{{- define "strongroom.apply.labels" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride | trunc 57 }}-apply
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* The errors in `apply`, one on each line. */}}
{{- define "strongroom.apply.errors" -}}
{{- with .Values.apply -}}
{{- if and .files .configMapName }}
apply.files and apply.configMapName exclude each other: set only one
{{- end }}
{{- if and (or .files .configMapName) (not (or .caCertificate (include "strongroom.tls" $) (include "strongroom.arbiter" $))) }}
apply.caCertificate must be set to the output of `strongroom cluster ca`, so that the Job can verify the nodes. Add the `apply` values once the cluster exists
{{- end }}
{{- end -}}
{{- end -}}

{{/* What the Job's two containers share. They pass the session in a file, because the image may have no shell. */}}
{{- define "strongroom.apply.container" -}}
{{- $host := first (append ((.Values.tls.certManager).dnsNames | default list) (printf "%s.%s.svc" (include "strongroom.fullname" .) .Release.Namespace)) -}}
image: {{ include "strongroom.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - name: STRONGROOM_ADDR
    value: {{ .Values.apply.address | default (printf "%s:8443" $host) | quote }}
  - name: STRONGROOM_CACERT
    {{- with .Values.apply.caCertificate }}
    value: {{ quote . }}
    {{- else }}
    # Only this key, because the Secret also holds the nodes' private key.
    valueFrom:
      secretKeyRef: {name: {{ include "strongroom.tls" . | quote }}, key: ca.crt}
    {{- end }}
  - name: XDG_RUNTIME_DIR
    value: /tmp
terminationMessagePolicy: FallbackToLogsOnError
resources: {{- toYaml (.Values.apply.resources | default dict) | nindent 2 }}
securityContext:
  {{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
  {{- include "strongroom.context" (list $context .Values.securityContext) | nindent 2 }}
{{- end -}}

{{/* The Job's pod. It has none of the nodes' labels, annotations, variables or volumes, which may give access to a cloud. */}}
{{- define "strongroom.apply.pod" -}}
{{- $name := printf "%s-apply" (include "strongroom.fullname" .) -}}
metadata:
  labels: {{- include "strongroom.apply.labels" . | nindent 4 }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- $context := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "seccompProfile" (dict "type" "RuntimeDefault") }}
    {{- include "strongroom.context" (list $context .Values.podSecurityContext) | nindent 4 }}
  # The long timeouts outlast the restart of a node in the same upgrade.
  initContainers:
    - name: login
      args: [login, --kubernetes, --timeout, 2m]
      {{- include "strongroom.apply.container" . | nindent 6 }}
      volumeMounts:
        - {name: session, mountPath: /tmp}
        - {name: token, mountPath: /var/run/secrets/strongroom, readOnly: true}
  containers:
    - name: apply
      args: [apply, -f, /etc/strongroom/apply, --yes, --timeout, 2m{{ if .Values.apply.prune }}, --prune{{ end }}]
      {{- include "strongroom.apply.container" . | nindent 6 }}
      volumeMounts:
        - {name: session, mountPath: /tmp}
        - {name: files, mountPath: /etc/strongroom/apply, readOnly: true}
  volumes:
    - name: session
      emptyDir: {medium: Memory, sizeLimit: 1Mi}
    - name: token
      projected:
        sources:
          - serviceAccountToken: {path: token, audience: strongroom, expirationSeconds: 3600}
    - name: files
      configMap:
        name: {{ .Values.apply.configMapName | default $name | quote }}
{{- end -}}
