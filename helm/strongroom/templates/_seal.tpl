{{/* Sealed nodes, whose embedded token has a PIN that an outside key encrypts. */}}

{{/* The audience that a seal's service expects in the projected token. */}}
{{- define "strongroom.seal.audience" -}}
{{- if .tokenAudience -}}
{{ .tokenAudience }}
{{- else if ne .kind "gcp" -}}
{{ get (dict "aws" "sts.amazonaws.com" "azure" "api://AzureADTokenExchange" "vault" "vault") .kind }}
{{- else if hasPrefix "identitynamespace:" (.audience | default "") -}}
{{ .audience | trimPrefix "identitynamespace:" | splitList ":https://" | first }}
{{- else -}}
https:{{ .audience }}
{{- end -}}
{{- end -}}

{{/*
A seal's files by their configuration key, each with its `path` and its `source` in a projected volume. A path
depends only on the source, so swapping hsm.seal and hsm.inactiveSeal leaves the volume as it is.
*/}}
{{- define "strongroom.seal.files" -}}
{{- $secrets := dict -}}
{{- if .secretName -}}
{{- $key := ternary "token" "credentials" (eq .kind "vault") -}}
{{- $_ := set $secrets (print $key "_file") (dict "name" .secretName "key" $key) -}}
{{- else -}}
{{- $audience := include "strongroom.seal.audience" . -}}
{{- $path := print "jwt-" (sha256sum $audience | trunc 8) }}
token_file:
  path: {{ $path }}
  source: {serviceAccountToken: {path: {{ $path }}, audience: {{ quote $audience }}, expirationSeconds: 3600}}
{{- end }}
{{- with .caSecretName -}}
{{- $_ := set $secrets "ca_file" (dict "name" . "key" "ca.crt") -}}
{{- end -}}
{{- range $setting, $secret := $secrets }}
{{- $path := print .key "-" (sha256sum .name | trunc 8) }}
{{ $setting }}:
  path: {{ $path }}
  source: {secret: {name: {{ quote .name }}, items: [{key: {{ .key }}, path: {{ $path }}}]}}
{{- end }}
{{- end -}}

{{/* The sources of the volume `seal`, ordered by path. */}}
{{- define "strongroom.seal.sources" -}}
{{- $sources := dict -}}
{{- range list .Values.hsm.seal .Values.hsm.inactiveSeal | compact -}}
{{- range include "strongroom.seal.files" . | fromYaml -}}
{{- $_ := set $sources .path .source -}}
{{- end -}}
{{- end -}}
{{- range $sources }}
- {{ toJson . }}
{{- end }}
{{- end -}}

{{/*
This section is not part of the pods' checksum. Only a running node can move its PIN to another key without the old
one, so a change must not restart it.
*/}}
{{- define "strongroom.config.seal" -}}
[hsm.seal]
{{- range $key, $value := omit . "secretName" "caSecretName" "tokenAudience" }}
{{ snakecase $key }} = {{ toJson $value }}
{{- end }}
{{- range $key, $file := include "strongroom.seal.files" . | fromYaml }}
{{ $key }} = "/etc/strongroom/seal/{{ $file.path }}"
{{- end }}
{{- end -}}

{{/* The errors in hsm.seal and hsm.inactiveSeal, one on each line. */}}
{{- define "strongroom.seal.errors" -}}
{{- $hsm := .Values.hsm -}}
{{- range $name, $seal := pick $hsm "seal" "inactiveSeal" }}
{{- with $seal }}
{{- range $key, $kind := dict "region" "aws" "audience" "gcp" "tenant" "azure" "authMount" "vault" "namespace" "vault" }}
{{- if and (hasKey $seal $key) (ne $seal.kind $kind) }}
hsm.{{ $name }}.{{ $key }} must be set only for the kind {{ $kind }}
{{- end }}
{{- end }}
{{- $login := ternary "audience" "role" (eq .kind "gcp") }}
{{- if or (not (or .secretName (get . $login))) (and .secretName (or .tokenAudience (and (has .kind (list "aws" "gcp")) (or .role .audience)))) }}
hsm.{{ $name }} must have exactly one source of credentials: secretName, or {{ $login }} for the projected token
{{- end }}
{{- if and (has .kind (list "aws" "vault")) (or .authEndpoint .authMount) (not .role) }}
hsm.{{ $name }} must have a role to use authEndpoint or authMount
{{- end }}
{{- if and (eq .kind "aws") (not .endpoint) }}
{{- if not (or .region (hasPrefix "arn:" .key)) }}
hsm.{{ $name }}.region must be set unless the key is an ARN
{{- else if and .region (hasPrefix "arn:" .key) (not (contains (print ":kms:" .region ":") .key)) }}
hsm.{{ $name }}.region must be the region in the key's ARN
{{- end }}
{{- end }}
{{- $host := regexReplaceAll "^https?://([^:/]*).*" (.endpoint | default "") "${1}" }}
{{- if has $host (include "strongroom.names" (dict "root" $ "pod" "*") | fromJsonArray) }}
hsm.{{ $name }}.endpoint must not be this release, which could then never start again after all its pods have stopped
{{- end }}
{{- end }}
{{- end }}
{{- if $hsm.seal }}
{{- if ne $hsm.kind "embedded" }}
hsm.seal needs hsm.kind=embedded
{{- end }}
{{- else if $hsm.inactiveSeal }}
hsm.inactiveSeal needs hsm.seal
{{- end }}
{{- if not (.Values.upgrade).anyway }}
{{ include "strongroom.seal.upgradeError" . }}
{{- end }}
{{- end -}}

{{/* Why this upgrade could leave the release's pods without their keys. Empty if it is safe. */}}
{{- define "strongroom.seal.upgradeError" -}}
{{- $name := include "strongroom.fullname" . -}}
{{- $seal := .Values.hsm.seal -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $pod := .spec.template -}}
{{- $server := first $pod.spec.containers -}}
{{- $hook := ((($server.lifecycle).preStop).exec).command | default list -}}
{{- $ready := int (.status).readyReplicas -}}
{{- $sameImage := eq $server.image (include "strongroom.image" $) -}}
{{- $files := (lookup "v1" "ConfigMap" $.Release.Namespace (print $name "-config")).data | default dict -}}
{{- $before := get $files (print $name "-0.toml") | regexFind "(?m)^\\[hsm\\.seal\\](\n.+)*" -}}

{{- if ne (empty $before) (empty $seal) -}}
{{- /* Each pod gets a new token, and needs a quorum of the others to rejoin. */ -}}
{{- if and $before (not (has "--force" $hook)) -}}
hsm.seal must stay set, because nothing else opens the pods' tokens. To replace them, see README.md, "Change the seal"
{{- else if not $sameImage -}}
the image must not change while hsm.seal is added or removed: upgrade the image first
{{- else if and (lt (min .spec.replicas $.Values.replicas) 3) (not ($.Values.join).peers) -}}
hsm.seal can be added or removed only with at least three nodes, because each rejoins with a new token. Set replicas=3 first
{{- else if or (lt $ready (max 1 .spec.replicas)) (not $hook) $.Values.maintenance -}}
all pods must be ready and out of maintenance while hsm.seal is added or removed, because each rejoins with a new token
{{- end -}}

{{- else if and $seal $hook $ready (ne $before (include "strongroom.config.seal" $seal)) -}}
{{- $mounted := list -}}
{{- range $pod.spec.volumes -}}
{{- if eq .name "seal" }}{{ $mounted = .projected.sources }}{{ end -}}
{{- end -}}
{{- if ne (toJson $mounted) (include "strongroom.seal.sources" $ | fromYamlArray | toJson) -}}
hsm.seal must not change together with the credentials that the pods mount. Use hsm.inactiveSeal as in README.md, "Change the seal", or set upgrade.anyway=true if no pod is sealed yet
{{- else if not (and $sameImage (eq (get $pod.metadata.annotations "checksum/config") (include "strongroom.checksum" $))) -}}
hsm.seal must change in an upgrade of its own, because the pods must reseal before they restart
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
