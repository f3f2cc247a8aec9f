{{/* The Secret in which a new release keeps the PIN of its embedded tokens. See "The PIN" in README.md. */}}

{{/* Not `<name>-pin`: for the release `strongroom` that is `strongroom-pin`, which other releases mount too. */}}
{{- define "strongroom.pin.secretName" -}}
{{- printf "%s-generated-pin" (include "strongroom.fullname" .) -}}
{{- end -}}

{{/* Not empty if the nodes open an embedded token with a PIN from a file. */}}
{{- define "strongroom.pin.embedded" -}}
{{- $hsm := .Values.hsm -}}
{{- if and (eq $hsm.kind "embedded") (not (or $hsm.seal $hsm.protectedAuthentication (include "strongroom.arbiter" .))) -}}
yes
{{- end -}}
{{- end -}}

{{/* Not empty if, in addition, the values do not name a Secret of the user's own. */}}
{{- define "strongroom.pin.default" -}}
{{- if eq .Values.hsm.pinSecret.name "strongroom-pin" -}}
{{- include "strongroom.pin.embedded" . -}}
{{- end -}}
{{- end -}}

{{/* Not empty if any pod has a volume claim, which may hold a token with another PIN. */}}
{{- define "strongroom.pin.hasClaims" -}}
{{- range $ordinal := until 7 -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "strongroom.fullname" $) $ordinal) -}}
yes
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The volume `pin` of the existing StatefulSet, as JSON. */}}
{{- define "strongroom.pin.currentVolume" -}}
{{- $current := dict -}}
{{- range ((((lookup "apps/v1" "StatefulSet" .Release.Namespace (include "strongroom.fullname" .)).spec).template).spec).volumes -}}
{{- if eq .name "pin" }}{{ $current = . }}{{ end -}}
{{- end -}}
{{- toJson $current -}}
{{- end -}}

{{/*
The state of the generated Secret:
  new      This installation creates it.
  present  It exists.
  missing  The existing pods require it, but it does not exist.
Empty if the release has no such Secret, or if there is no cluster to ask.
*/}}
{{- define "strongroom.pin.state" -}}
{{- $name := include "strongroom.pin.secretName" . -}}
{{- if include "strongroom.pin.embedded" . -}}
{{- $required := false -}}
{{- range ((include "strongroom.pin.currentVolume" . | fromJson).projected).sources -}}
{{- if and (eq ((.secret).name | default "") $name) (not .secret.optional) }}{{ $required = true }}{{ end -}}
{{- end -}}
{{- if lookup "v1" "Secret" .Release.Namespace $name -}}
present
{{- else if $required -}}
missing
{{- else if and .Release.IsInstall (include "strongroom.pin.default" .) (include "strongroom.cluster" .) -}}
{{- if not (or (lookup "v1" "Secret" .Release.Namespace .Values.hsm.pinSecret.name) (include "strongroom.pin.hasClaims" .)) -}}
new
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Why the pods could not open their tokens with this release's Secrets, one reason on each line. */}}
{{- define "strongroom.pin.errors" -}}
{{- $hsm := .Values.hsm -}}
{{- $name := include "strongroom.pin.secretName" . -}}
{{- $state := include "strongroom.pin.state" . -}}
{{- $isDefault := include "strongroom.pin.default" . -}}
{{- $configured := lookup "v1" "Secret" .Release.Namespace $hsm.pinSecret.name -}}
{{- $configuredData := $configured.data | default dict -}}
{{- $isUnused := or (include "strongroom.arbiter" .) $hsm.protectedAuthentication $hsm.seal (and $isDefault $state) -}}
{{- if and $configured (not $isUnused) (not (hasKey $configuredData $hsm.pinSecret.key)) }}
the Secret {{ $hsm.pinSecret.name }} has no key {{ quote $hsm.pinSecret.key }} (hsm.pinSecret.key)
{{- end }}

{{- if and (eq $state "missing") (not (.Values.upgrade).anyway) }}
the Secret {{ $name }} is missing, and the tokens open only with its PIN. Do not restart any pod. You must restore the Secret first: see README.md, "Restore the PIN"
{{- else if eq $state "present" }}
{{- $pin := get ((lookup "v1" "Secret" .Release.Namespace $name).data | default dict) "pin" }}
{{- /* Pods of chart 0.5.0 use `strongroom-pin`, even if an earlier installation left a generated Secret. */}}
{{- $usesShared := and $configured ((include "strongroom.pin.currentVolume" . | fromJson).secret).optional }}
{{- if not $pin }}
the Secret {{ $name }} must have the PIN in its key "pin": see README.md, "Restore the PIN"
{{- else if and (or (not $isDefault) $usesShared) (ne $pin (get $configuredData $hsm.pinSecret.key)) }}
the Secret {{ $hsm.pinSecret.name }} (hsm.pinSecret.name) must hold the same PIN as {{ $name }}, because a token opens only with its own PIN: see README.md, "Use your own Secret". If no token uses {{ $name }}, delete it
{{- end }}
{{- end }}
{{- end -}}
