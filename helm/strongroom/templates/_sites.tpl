{{/* Helpers for a cluster that consists of several releases, one at each site. */}}

{{/* Not empty if this release is an arbiter. */}}
{{- define "strongroom.arbiter" -}}
{{- if eq ((.Values.join).role | default "") "arbiter" -}}
yes
{{- end -}}
{{- end -}}

{{- define "strongroom.join.secretName" -}}
{{- (.Values.join).secretName | default (printf "%s-join" (include "strongroom.fullname" .)) -}}
{{- end -}}

{{/* The port at which other sites reach the `listener` (api or peers) of the pod `ordinal`. */}}
{{- define "strongroom.external.port" -}}
{{- $first := 8443 -}}
{{- with .root.Values.external.firstNodePort -}}
{{- $first = add . (mul 2 $.ordinal) -}}
{{- end -}}
{{- add $first (ternary 0 1 (eq .listener "api")) -}}
{{- end -}}

{{/* The `host:port` that the pod `ordinal` advertises for its `listener`. */}}
{{- define "strongroom.address" -}}
{{- $hosts := (.root.Values.external).hosts | default list -}}
{{- if lt .ordinal (len $hosts) -}}
{{- $host := index $hosts .ordinal -}}
{{- printf (ternary "[%s]:%s" "%s:%s" (contains ":" $host)) $host (include "strongroom.external.port" .) -}}
{{- else -}}
{{- $pod := printf "%s-%d" (include "strongroom.fullname" .root) .ordinal -}}
{{- include "strongroom.host" (dict "root" .root "pod" $pod) }}:{{ ternary 8443 8444 (eq .listener "api") -}}
{{- end -}}
{{- end -}}

{{/* The errors in `zone`, `external` and `join`, one on each line. */}}
{{- define "strongroom.sites.errors" -}}
{{- $replicas := int .Values.replicas -}}
{{- $external := .Values.external | default dict -}}
{{- $join := .Values.join | default dict -}}
{{- $arbiter := include "strongroom.arbiter" . -}}
{{- $name := include "strongroom.fullname" . -}}

{{- if and .Values.zone .Values.zones }}
zone and zones exclude each other: set only one
{{- end }}
{{- with $external.hosts }}
{{- if lt (len .) $replicas }}
external.hosts names {{ len . }} hosts, replicas is {{ $replicas }}: you must list a host for every replica
{{- end }}
{{- if and (not $external.firstNodePort) (ne (len .) (len (uniq .))) }}
external.hosts must list a different host for every pod, unless external.type is NodePort
{{- end }}
{{- if not (or $.Values.zone $.Values.zones) }}
external.hosts needs zone: set it to the name of this site
{{- end }}
{{- else }}
{{- if eq (mod $replicas 2) 0 }}
replicas is {{ $replicas }}, but must be 1, 3, 5 or 7 unless external.hosts connects this release to other sites
{{- end }}
{{- if $join.peers }}
join.peers needs external.hosts, at which the other members reach these pods
{{- end }}
{{- if or $external.annotations $external.spec $external.firstNodePort .Values.networkPolicy.peers }}
external.annotations, external.spec, external.firstNodePort and networkPolicy.peers need external.hosts
{{- end }}
{{- end }}
{{- range $key, $_ := pick ($external.spec | default dict) "type" "selector" "ports" "publishNotReadyAddresses" }}
external.spec must not set {{ $key }}, which the chart sets itself
{{- end }}
{{- if eq (eq ($external.type | default "") "NodePort") (empty $external.firstNodePort) }}
external.type=NodePort and external.firstNodePort must be set together
{{- end }}
{{- if and (not $join.peers) (or $join.secretName (ne ($join.role | default "voter") "voter")) }}
join.role and join.secretName need join.peers: without it, this release would create a new cluster
{{- end }}

{{- if $arbiter }}
{{- if ne $replicas 1 }}
replicas is {{ $replicas }}, but must be 1 for an arbiter, because a cluster has at most one
{{- end }}
{{- with .Values }}
{{- $unsupported := dict
  "access" (or (.access).hosts (.access).reviewers ((.access).tokenReview).enabled)
  "api" (.api | default dict | values | compact)
  "apply" (include "strongroom.apply.enabled" $)
  "audit.clientCertificateSecretName" (.audit).clientCertificateSecretName
  "aws" (.aws).enabled
  "backup" .backup
  "bootstrap" (.bootstrap | default dict | values | compact)
  "cache" .cache
  "crl" (.crl | default dict | values | compact)
  "hsm" (or (ne .hsm.kind "embedded") (ne .hsm.pinSecret.name "strongroom-pin") .hsm.environment .hsm.seal)
  "kmip" (.kmip | default dict | values | compact)
  "outbound" (.outbound | default dict | values | compact)
  "service.type" (ne .service.type "ClusterIP")
  "signingTokens" .signingTokens
  "tls" (include "strongroom.tls" $)
  "vault" (.vault).enabled
}}
{{- range $key, $isSet := $unsupported }}
{{- if $isSet }}
{{ $key }} must not be set for an arbiter, which holds no keys and serves no clients
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- $files := (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" $name)).data | default dict }}
{{- with get $files (printf "%s-0.toml" $name) }}
{{- if eq (contains "\narbiter = true\n" .) (empty $arbiter) }}
join.role cannot change to or from arbiter: install a new release on new volumes
{{- else if and (contains "\n[join]\n" .) (not $join.peers) (not ($.Values.upgrade).anyway) }}
join.peers must stay set, or this release could create a second cluster after losing its volumes. If no other site is left, set upgrade.anyway=true
{{- end }}
{{- end }}
{{- end -}}
