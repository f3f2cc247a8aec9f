{{/*
What values.schema.json can not say: how values have to fit one another, and the cluster. All
reasons at once.
*/}}
{{- define "strongroom.check" -}}
{{- $reasons := print (include "strongroom.sites.errors" .) "\n" (include "strongroom.seal.errors" .) "\n" (include "strongroom.apply.errors" .) "\n" (include "strongroom.pin.errors" .) | splitList "\n" | compact -}}
{{- $values := .Values -}}
{{- $replicas := int .Values.replicas -}}
{{- $name := include "strongroom.fullname" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) -}}
{{- $reasons = append $reasons (printf "the name %q can not be a Service's name: it must start with a letter and contain only lowercase letters, digits and `-`. Choose another release name, or set fullnameOverride" $name) -}}
{{- end -}}

{{- if regexMatch "^v?0\\.[1-4]\\." .Values.image.tag -}}
{{- $reasons = append $reasons (printf "image.tag is %s, but must be 0.5.0 or later" .Values.image.tag) -}}
{{- end -}}
{{- with (.Values.node).format_max -}}
{{- if lt (int .) 7 -}}
{{- $reasons = append $reasons (printf "node.format_max is %d, but must be at least 7. With state format 7, the cluster cannot go back to a release before 0.5.0" (int .)) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.backup (eq (empty (.Values.backup).volume) (empty (.Values.backup).s3)) -}}
{{- $reasons = append $reasons "backup must have exactly one destination: backup.s3 or backup.volume" -}}
{{- end -}}
{{- $kinds := dict -}}
{{- range (.Values.backup).recipients -}}
{{- $_ := set $kinds (lower . | hasPrefix "age1pq1" | toString) true -}}
{{- end -}}
{{- if gt (len $kinds) 1 -}}
{{- $reasons = append $reasons "backup.recipients must not mix hybrid post-quantum keys (age1pq1...) with X25519 keys: keep only one kind" -}}
{{- end -}}
{{- with (.Values.backup).s3 -}}
{{- if eq (empty .secretName) (empty .role) -}}
{{- $reasons = append $reasons "backup.s3 must have exactly one source of credentials: secretName or role" -}}
{{- end -}}
{{- if and .kmsKeyId (not (hasPrefix "aws:kms" (.serverSideEncryption | default ""))) -}}
{{- $reasons = append $reasons "backup.s3.kmsKeyId requires serverSideEncryption: aws:kms or aws:kms:dsse" -}}
{{- end -}}
{{- if not (or .region .endpoint) -}}
{{- $reasons = append $reasons "backup.s3 must have a region, an endpoint or both" -}}
{{- end -}}
{{- end -}}
{{- if hasKey ((.Values.backup).volume | default dict) "emptyDir" -}}
{{- $reasons = append $reasons "backup.volume must not be an emptyDir, because the backups would be deleted with the pod" -}}
{{- end -}}
{{- range $kind := list "hostPath" "ephemeral" -}}
{{- if and ($.Values.backup).copy (hasKey $.Values.backup.volume $kind) -}}
{{- $reasons = append $reasons (printf "backup.copy needs a backup.volume that all pods share, such as nfs or persistentVolumeClaim, but it is %s" $kind) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.zones (lt (len .Values.zones) $replicas) -}}
{{- $reasons = append $reasons (printf "zones names %d nodes, replicas is %d: you must list a zone for every replica" (len .Values.zones) $replicas) -}}
{{- end -}}
{{- if and .Values.hsm.serials (lt (len .Values.hsm.serials) $replicas) -}}
{{- $reasons = append $reasons (printf "hsm.serials names %d tokens, replicas is %d: you must list a serial number for every replica" (len .Values.hsm.serials) $replicas) -}}
{{- end -}}

{{- if and (eq .Values.hsm.kind "pkcs11") (not .Values.hsm.module) -}}
{{- $reasons = append $reasons "hsm.module must be set to the path of the device's PKCS#11 library" -}}
{{- end -}}
{{- if and .Release.IsInstall .Values.hsm.module (eq .Values.hsm.kind "embedded") -}}
{{- $reasons = append $reasons "hsm.module requires hsm.kind=pkcs11: the embedded token does not load a library" -}}
{{- end -}}
{{- range $label := list "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
{{- if hasKey ($values.podLabels | default dict) $label -}}
{{- $reasons = append $reasons (printf "podLabels must not set %s, which the chart uses to select its pods" $label) -}}
{{- end -}}
{{- end -}}

{{- /* What a node takes where nothing is set. */ -}}
{{- $heartbeat := (.Values.raft).heartbeat | default "60ms" -}}
{{- $least := (.Values.raft).election_min | default "200ms" -}}
{{- $most := (.Values.raft).election_max | default "400ms" -}}
{{- $times := dict -}}
{{- range $time := list $heartbeat $least $most -}}
{{- $times = set $times $time (include "strongroom.milliseconds" $time | atoi) -}}
{{- end -}}
{{- if or (ge (get $times $least) (get $times $most)) (gt (mul 2 (get $times $heartbeat)) (get $times $least)) -}}
{{- $reasons = append $reasons (printf "raft: election_min (%s) must be below election_max (%s) and at least twice heartbeat (%s)" $least $most $heartbeat) -}}
{{- end -}}
{{- with (.Values.cache).age -}}
{{- if gt (include "strongroom.milliseconds" . | atoi) 86400000 -}}
{{- $reasons = append $reasons (printf "cache.age is %s, but must be at most 24h" .) -}}
{{- end -}}
{{- end -}}
{{- with (.Values.storage).scrub_interval -}}
{{- if lt (include "strongroom.milliseconds" . | atoi) 60000 -}}
{{- $reasons = append $reasons (printf "storage.scrub_interval is %s, but must be at least 1m" .) -}}
{{- end -}}
{{- end -}}
{{- with (.Values.storage).reserve -}}
{{- $unit := regexFind "[A-Za-z]+$" . -}}
{{- if lt (mul (trimSuffix $unit . | atoi) (get (dict "MiB" 1 "GiB" 1024 "TiB" 1048576) $unit)) 256 -}}
{{- $reasons = append $reasons (printf "storage.reserve is %s, but must be at least 256MiB" .) -}}
{{- end -}}
{{- end -}}

{{- if and (.Values.metrics.serviceMonitor).enabled (not .Values.metrics.expose) -}}
{{- $reasons = append $reasons "metrics.serviceMonitor needs metrics.expose=true, because metrics otherwise listen on loopback only" -}}
{{- end -}}
{{- if and (.Values.api).proxy_protocol (not (.Values.api).trusted_proxies) -}}
{{- $reasons = append $reasons "api.proxy_protocol needs api.trusted_proxies to list the addresses of your load balancers" -}}
{{- end -}}
{{- if and (or (.Values.outbound).proxySecretName (.Values.outbound).noProxy) (not (.Values.outbound).proxy) -}}
{{- $reasons = append $reasons "outbound.proxySecretName and outbound.noProxy need outbound.proxy" -}}
{{- end -}}
{{- if and .Values.service.externalTrafficPolicy (eq .Values.service.type "ClusterIP") -}}
{{- $reasons = append $reasons "service.externalTrafficPolicy requires service.type to be LoadBalancer or NodePort" -}}
{{- end -}}
{{- if and .Values.tls.secretName (.Values.tls.certManager).issuerRef -}}
{{- $reasons = append $reasons "tls.secretName and tls.certManager exclude each other: set only one" -}}
{{- end -}}

{{- with .Values.bootstrap -}}
{{- if ne (empty .operators) (empty .grant) -}}
{{- $reasons = append $reasons "bootstrap.operators and bootstrap.grant must be set together: `strongroom operator grant` writes both" -}}
{{- end -}}
{{- if and .signed .operators -}}
{{- $reasons = append $reasons "bootstrap.signed and bootstrap.operators exclude each other: supply the operators' public keys either in the Secret or as a value" -}}
{{- end -}}
{{- if and (or .signed .operators) (not .secretName) -}}
{{- $reasons = append $reasons "bootstrap.secretName must name a Secret that holds the `secret` file from `strongroom operator grant`" -}}
{{- end -}}
{{- end -}}

{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- range (($running).spec).volumeClaimTemplates -}}
{{- $size := ((.spec.resources).requests).storage | toString -}}
{{- $unit := regexFind "[A-Za-z]+$" $size -}}
{{- /* Another unit may be the same size: Kubernetes writes it as it likes. */ -}}
{{- $wanted := $values.persistence.size -}}
{{- if and (eq $unit (regexFind "[A-Za-z]+$" $wanted)) (ne (trimSuffix $unit $size | float64) (trimSuffix $unit $wanted | float64)) -}}
{{- $reasons = append $reasons (printf "persistence.size is %s, but the volumes were created with %s. To resize them, see README.md, \"A larger volume\"" $wanted $size) -}}
{{- end -}}
{{- end -}}
{{- $files := (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" $name)).data | default dict -}}
{{- with index $files (printf "%s-0.toml" $name) -}}
{{- if and (eq $replicas 1) (not (include "strongroom.arbiter" $)) (not (contains (printf "kind = %q" $values.hsm.kind) .)) -}}
{{- $reasons = append $reasons "hsm.kind cannot change in a single-node cluster, because the keys would be lost with the old HSM slot. Set replicas=3 first" -}}
{{- end -}}
{{- end -}}
{{- /* This chart would delete the ConfigMap that those pods need to restart. */ -}}
{{- if hasPrefix "strongroom-0.1." (get ((($running).metadata).labels | default dict) "helm.sh/chart") -}}
{{- $reasons = append $reasons "this release uses chart 0.1. Upgrade it to chart 0.5.0 first, and wait until all its pods have been replaced" -}}
{{- end -}}

{{- if $reasons -}}
{{- fail (printf "\n\n  %s\n" (join "\n  " $reasons)) -}}
{{- end -}}
{{- end -}}
