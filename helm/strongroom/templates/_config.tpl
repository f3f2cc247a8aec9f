{{/*
The configuration of one node, in two parts: what is its own, and who is expected beside it. The
second one grows with `replicas`, is read again while the node runs, and so restarts nobody.
*/}}
{{- define "strongroom.config" -}}
{{- $pod := printf "%s-%d" (include "strongroom.fullname" .root) (int .ordinal) -}}
{{- $arbiter := include "strongroom.arbiter" .root -}}
{{- $ordinal := int .ordinal -}}
{{- with .root.Values -}}
[node]
name = {{ $pod | toJson }}
data_dir = "/var/lib/strongroom"
{{- if .zone }}
zone = {{ toJson .zone }}
{{- else if lt $ordinal (len (.zones | default list)) }}
zone = {{ index .zones $ordinal | toJson }}
{{- else }}
zone_file = "/etc/strongroom/config/zone"
{{- end }}
{{- with (.node).format_max }}
format_max = {{ int . }}
{{- end }}
{{- if $arbiter }}
arbiter = true
{{- else }}

[api]
listen = "[::]:8443"
advertise = {{ include "strongroom.address" (dict "root" $.root "ordinal" $ordinal "listener" "api") | toJson }}
names = {{ include "strongroom.names" (dict "root" $.root "pod" $pod) }}
{{- with (.api).idle_timeout }}
idle_timeout = {{ toJson . }}
{{- end }}
{{- with (.api).issuer_url }}
issuer_url = {{ toJson . }}
{{- end }}
{{- with (.api).stale_max }}
stale_max = {{ toJson . }}
{{- end }}
{{- include "strongroom.proxies" . }}
{{- if eq (toString (.console).enabled) "false" }}

[console]
enabled = false
{{- end }}
{{- if or (.crl).enabled (.crl).url }}

[crl]
{{- if .crl.enabled }}
listen = "[::]:8080"
{{- end }}
{{- with .crl.url }}
url = {{ toJson . }}
{{- end }}
{{- end }}
{{- if (.kmip).enabled }}

[kmip]
listen = "[::]:5696"
{{- if .kmip.certificateSecretName }}
certificate = "/etc/strongroom/outbound/kmip.crt"
key = "/etc/strongroom/outbound/kmip.key"
{{- end }}
{{- if (.api).proxy_protocol }}
trusted_proxies = {{ toJson .api.trusted_proxies }}
proxy_protocol = true
{{- end }}
{{- end }}
{{- if (.aws).enabled }}

[aws]
listen = "[::]:8446"
{{- with .aws.region }}
region = {{ toJson . }}
{{- end }}
{{- if .aws.certificateSecretName }}
certificate = "/etc/strongroom/outbound/aws.crt"
key = "/etc/strongroom/outbound/aws.key"
{{- end }}
{{- if or .aws.clientCaSecretName .aws.clientNames }}
{{- if not (and .aws.clientCaSecretName .aws.clientNames) }}
{{- fail "aws.clientCaSecretName and aws.clientNames must be set together" }}
{{- end }}
client_ca = "/etc/strongroom/outbound/aws-client-ca.crt"
client_names = {{ toJson .aws.clientNames }}
{{- end }}
{{- include "strongroom.proxies" . }}
{{- end }}
{{- if (.vault).enabled }}
{{- $vault := .vault }}

[vault]
listen = "[::]:8200"
mounts = {{ .vault.mounts | default (list "transit") | toJson }}
{{- range $key := list "approle_mounts" "jwt_mounts" "kubernetes_mounts" }}
{{- with index $vault $key }}
{{ $key }} = {{ toJson . }}
{{- end }}
{{- end }}
{{- with .vault.kv_mount }}
kv_mount = {{ toJson . }}
{{- end }}
{{- include "strongroom.proxies" . }}
{{- end }}
{{- end }}

[peers]
listen = "[::]:8444"
advertise = {{ include "strongroom.address" (dict "root" $.root "ordinal" $ordinal "listener" "peers") | toJson }}

[admin]
listen = {{ ternary "127.0.0.1:8445" "[::]:8445" (empty (or .metrics.expose $arbiter)) | toJson }}
{{- if include "strongroom.tls" $.root }}

[tls]
certificate = "/etc/strongroom/tls/tls.crt"
key = "/etc/strongroom/tls/tls.key"
{{- end }}
{{- if not $arbiter }}

[hsm]
kind = {{ .hsm.kind | toJson }}
{{- if .hsm.protectedAuthentication }}
protected_authentication = true
{{- else if not .hsm.seal }}
pin_file = "/etc/strongroom/secrets/pin"
{{- end }}
{{- if .hsm.seal }}
{{- /* Another file than the unsealed token, whose PIN is in old snapshots. The node rejoins as a new member. */}}
path = "/var/lib/strongroom/sealed-token"
{{- else if eq .hsm.kind "embedded" }}
own_pin_file = "/var/lib/strongroom/pin"
path = "/var/lib/strongroom/token"
{{- else }}
module = {{ .hsm.module | toJson }}
token_label = {{ .hsm.tokenLabel | replace "{pod}" $pod | toJson }}
{{- if lt $ordinal (len (.hsm.serials | default list)) }}
serial = {{ index .hsm.serials $ordinal | toJson }}
{{- end }}
{{- with .hsm.accept }}
accept = {{ toJson . }}
{{- end }}
{{- end }}
{{- with .hsm.workers }}
workers = {{ int . }}
{{- end }}
{{- with .hsm.deadline }}
deadline = {{ toJson . }}
{{- end }}
{{- with .hsm.environment }}

[hsm.environment]
{{- range $name, $value := . }}
{{ toJson $name }} = {{ $value | replace "{pod}" $pod | toJson }}
{{- end }}
{{- end }}
{{- range $name, $token := .signingTokens }}

[signing_tokens.{{ $name }}]
pin_file = "/etc/strongroom/outbound/signing-{{ $name }}.pin"
{{- range $key, $value := omit $token "pinSecret" "environment" }}
{{ snakecase $key }} = {{ toJson $value }}
{{- end }}
{{- with $token.environment }}

[signing_tokens.{{ $name }}.environment]
{{- range $variable, $value := . }}
{{ toJson $variable }} = {{ $value | replace "{pod}" $pod | toJson }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- range $section := list "raft" "cache" "storage" }}
{{- $settings := dict }}
{{- range $key, $value := index $.root.Values $section }}
{{- if ne (toString $value) "" }}{{ $settings = set $settings $key $value }}{{ end }}
{{- end }}
{{- with $settings }}

[{{ $section }}]
{{- range $key, $value := . }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- with .backup }}

[backup]
{{- if .volume }}
folder = "/var/backups/strongroom"
{{- end }}
{{- range $key, $value := omit . "volume" "copy" "s3" }}
{{ snakecase $key }} = {{ toJson $value }}
{{- end }}
{{- with .s3 }}

[backup.s3]
{{- range $key, $value := omit . "secretName" "caSecretName" "audience" }}
{{ snakecase $key }} = {{ toJson $value }}
{{- end }}
{{- if .role }}
token_file = "/etc/strongroom/outbound/backup-token"
{{- else }}
credentials_file = "/etc/strongroom/outbound/backup-credentials"
{{- end }}
{{- if .caSecretName }}
ca_file = "/etc/strongroom/outbound/backup-ca.crt"
{{- end }}
{{- end }}
{{- end }}
{{- if .audit | default dict | values | compact }}

[audit]
{{- if .audit.clientCertificateSecretName }}
client_certificate = "/etc/strongroom/outbound/sinks.crt"
client_key = "/etc/strongroom/outbound/sinks.key"
{{- end }}
{{- range $key, $value := omit .audit "clientCertificateSecretName" }}
{{- if $value }}
{{ snakecase $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- if not $arbiter }}
{{- include "strongroom.config.access" (.access | default dict) }}
{{- end }}
{{- if (.outbound).proxy }}

[outbound]
proxy = {{ toJson .outbound.proxy }}
{{- if .outbound.proxySecretName }}
proxy_credentials_file = "/etc/strongroom/outbound/proxy"
{{- end }}
{{- with .outbound.noProxy }}
no_proxy = {{ toJson . }}
{{- end }}
{{- end }}
{{- with (.join).peers }}

[join]
peers = {{ toJson . }}
token_file = "/etc/strongroom/config/join-token"
{{- end }}

[log]
format = {{ .log.format | toJson }}
level = {{ .log.level | toJson }}
{{- with .log.slowRequest }}
slow_request = {{ toJson . }}
{{- end }}
{{- if (.traces).endpoint }}

[traces]
endpoint = {{ toJson .traces.endpoint }}
sample = {{ hasKey .traces "sample" | ternary .traces.sample 0.01 | toJson }}
{{- with .traces.caFile }}
ca_file = {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}
{{- end -}}

{{/* Changes when the pods must restart to apply their configuration. */}}
{{- define "strongroom.checksum" -}}
{{- print (include "strongroom.config" (dict "root" . "ordinal" 0)) (.Values.bootstrap).operators (.Values.bootstrap).grant | sha256sum -}}
{{- end -}}

{{- define "strongroom.config.access" -}}
{{- $limits := regexMatch "^[0-9]" (toString .failures_max) -}}
{{- if or .hosts .reviewers $limits }}

[access]
{{- with .hosts }}
hosts = {{ toJson . }}
{{- end }}
{{- with .reviewers }}
{{- $entries := list }}
{{- range $index, $reviewer := . }}
{{- $entries = append $entries (printf "%s=/etc/strongroom/outbound/reviewer-%d" $reviewer.url $index) }}
{{- end }}
reviewers = {{ toJson $entries }}
{{- end }}
{{- if $limits }}
failures_max = {{ int .failures_max }}
{{- end }}
{{- end }}
{{- if (.tokenReview).enabled }}

[access.kubernetes]
url = {{ .tokenReview.url | default "https://kubernetes.default.svc" | toJson }}
token_file = "/etc/strongroom/kubernetes/token"
ca_file = "/etc/strongroom/kubernetes/ca.crt"
{{- end }}
{{- end -}}

{{- define "strongroom.config.bootstrap" -}}
{{- $root := . -}}
{{- $expect := list -}}
{{- $peers := list -}}
{{- range $ordinal := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "strongroom.fullname" $root) $ordinal -}}
{{- $expect = append $expect $pod -}}
{{- $peers = append $peers (include "strongroom.address" (dict "root" $root "ordinal" $ordinal "listener" "peers")) -}}
{{- end -}}
[bootstrap]
expect = {{ toJson $expect }}
peers = {{ toJson $peers }}
secret_file = "/etc/strongroom/config/secret"
{{- with (.Values.bootstrap).minting }}
minting = {{ toJson . }}
{{- end }}
{{- if (.Values.bootstrap).newCluster }}
new_cluster = true
{{- end }}
{{- if (.Values.bootstrap).restoreOnly }}
restore_only = true
{{- end }}
{{- if include "strongroom.operators" . }}
operators_file = "/etc/strongroom/config/operators"
grant_file = "/etc/strongroom/config/grant"
{{- end }}
{{- end -}}

{{/* The name of a pod that outlives its address. */}}
{{- define "strongroom.host" -}}
{{- printf "%s.%s.%s.svc.%s" .pod (include "strongroom.headless" .root) .root.Release.Namespace .root.Values.clusterDomain -}}
{{- end -}}

{{/* Under which callers may reach a pod besides: the Services and the pod itself, as long or short as they are written. */}}
{{- define "strongroom.names" -}}
{{- $root := .root -}}
{{- $headless := include "strongroom.headless" $root -}}
{{- $names := list -}}
{{- range $name := list (include "strongroom.fullname" $root) $headless (printf "%s.%s" .pod $headless) -}}
{{- $local := printf "%s.%s" $name $root.Release.Namespace -}}
{{- $names = concat $names (list $name $local (printf "%s.svc" $local) (printf "%s.svc.%s" $local $root.Values.clusterDomain)) -}}
{{- end -}}
{{- concat $names ((($root.Values).api).names | default list) | uniq | toJson -}}
{{- end -}}

{{/* The settings of a listener behind a load balancer. */}}
{{- define "strongroom.proxies" -}}
{{- with (.api).trusted_proxies }}
trusted_proxies = {{ toJson . }}
{{- end }}
{{- if (.api).proxy_protocol }}
proxy_protocol = true
{{- end }}
{{- end }}
