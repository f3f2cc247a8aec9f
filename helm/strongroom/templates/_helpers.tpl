{{/*
Names and labels. A value that helm/oldest-values.yaml lacks may be missing, so read it as `(.Values.section).key`:
`helm upgrade --reuse-values` keeps the defaults of the chart that first installed the release, and adds no newer ones.
*/}}
{{- define "strongroom.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 45 | trimSuffix "-" -}}
{{- else if contains (default .Chart.Name .Values.nameOverride) .Release.Name -}}
{{- .Release.Name | trunc 45 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (default .Chart.Name .Values.nameOverride) | trunc 45 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "strongroom.headless" -}}
{{- printf "%s-nodes" (include "strongroom.fullname" .) -}}
{{- end -}}

{{/* Immutable: in the StatefulSet's selector and on its claims. */}}
{{- define "strongroom.selector" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* Not for pods: they would be replaced by every release of the chart. */}}
{{- define "strongroom.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{ include "strongroom.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* Of the pod of `helm test`, which no selector above may find. */}}
{{- define "strongroom.test.labels" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride | trunc 58 }}-test
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "strongroom.image" -}}
{{- $tag := .Values.image.tag -}}
{{- if not (or $tag .Values.image.digest) -}}{{- $tag = .Chart.AppVersion -}}{{- end -}}
{{- .Values.image.repository -}}
{{- with $tag }}:{{ . }}{{ end -}}
{{- with .Values.image.digest }}@{{ . }}{{ end -}}
{{- end -}}

{{/* `250ms`, `30s`, `5m`, `24h` or `7d` in milliseconds. */}}
{{- define "strongroom.milliseconds" -}}
{{- $unit := regexFind "[a-z]+$" . -}}
{{- mul (trimSuffix $unit . | atoi) (get (dict "ms" 1 "s" 1000 "m" 60000 "h" 3600000 "d" 86400000) $unit) -}}
{{- end -}}

{{/* For how long a pod that is told to end may be held until the cluster can spare it. */}}
{{- define "strongroom.drain" -}}
{{- (.Values.drain).timeout | default "24h" -}}
{{- end -}}

{{/* A security context: the chart's own, and over it what a value sets; `null` takes a key out. */}}
{{- define "strongroom.context" -}}
{{- $context := first . -}}
{{- range $key, $value := last . | default dict -}}
{{- $context = set $context $key $value -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{/* The optional protocols that are turned on, each with its key in `networkPolicy`. */}}
{{- define "strongroom.protocols" -}}
{{- if (.Values.aws).enabled }}
- {name: aws, port: 8446, callers: awsCallers}
{{- end }}
{{- if (.Values.crl).enabled }}
- {name: crl, port: 8080, callers: crlCallers}
{{- end }}
{{- if (.Values.kmip).enabled }}
- {name: kmip, port: 5696, callers: kmipCallers}
{{- end }}
{{- if (.Values.vault).enabled }}
- {name: vault, port: 8200, callers: vaultCallers}
{{- end }}
{{- end }}
