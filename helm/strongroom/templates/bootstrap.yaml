{{/*
The secret by which the nodes recognize each other while they found their cluster, and by which a node
rejoins after it lost its volume.

A hook creates it when it is missing. It is therefore in no revision's manifest, and neither `helm rollback`
nor `helm uninstall` touches it. A Secret that an earlier chart put into the manifest stays there until it is
replaced, because Helm 3 could not roll back to that chart otherwise. A replacement is immutable, so that a
rollback to such a revision cannot restore the old value.

Without a cluster (`helm template`, Argo CD) each rendering would make another secret. None is rendered then,
and the pods wait for the one that you make.
*/}}
{{- $name := include "strongroom.bootstrap.secretName" . -}}
{{- if and (not (.Values.join).peers) (not (.Values.bootstrap).secretName) (include "strongroom.cluster" .) -}}
{{- $there := lookup "v1" "Secret" .Release.Namespace $name -}}
{{- $annotations := ($there.metadata).annotations | default dict -}}
{{- $inManifest := and (eq (get $annotations "meta.helm.sh/release-name") .Release.Name) (not (hasKey $annotations "helm.sh/hook")) -}}
{{- if or (not $there) $inManifest -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "strongroom.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    {{- if not $there }}
    helm.sh/hook: pre-install,pre-upgrade
    {{- end }}
type: Opaque
{{- if and (not $there) .Release.IsUpgrade }}
immutable: true
{{- end }}
data:
  secret: {{ (($there).data).secret | default (randAlphaNum 48 | b64enc) }}
{{- end }}
{{- end }}
