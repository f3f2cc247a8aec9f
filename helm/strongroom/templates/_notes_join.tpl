{{/* The notes of a release that joins an existing cluster. */}}
{{- define "strongroom.notes.join" -}}
{{- $name := include "strongroom.fullname" . -}}
{{- $kubectl := printf "kubectl -n %s" .Release.Namespace -}}
{{- $role := .Values.join.role | default "voter" -}}
A node with an empty volume waits for a join token. The names {{ $name }}-* must be unique among all sites.
If there is such a node, run this with the address and credentials of the existing cluster:
{{ if not (or (include "strongroom.arbiter" .) (include "strongroom.tls" .)) }}
  strongroom cluster settings
  {{- range include "strongroom.names" (dict "root" . "pod" "*") | fromJsonArray }}
  {{- if not (hasPrefix "*" .) }} \
    --allow-name {{ . }}
  {{- end }}
  {{- end }}
{{- end }}
  token=$(strongroom cluster join-token --role {{ $role }} --name-pattern '{{ $name }}-*'{{ with .Values.zone }} --zone {{ . }}{{ end }} \
    --uses {{ .Values.replicas }} --auto-approve --output json) &&
    printf %s "$token" | jq -j .token |
    {{ $kubectl }} create secret generic {{ include "strongroom.join.secretName" . }} --from-file=token=/dev/stdin --dry-run=client -o yaml |
    {{ $kubectl }} apply --server-side -f -

--auto-approve signs with STRONGROOM_OPERATOR_KEY or --operator-key. Kubernetes can take two minutes to deliver the token.
A pod is not ready until it has joined, so if you correct a value before then, delete the pod to apply it. Wait for the pods:

  {{ $kubectl }} rollout status statefulset/{{ $name }}
{{- $bootstrap := include "strongroom.bootstrap.secretName" . }}
{{- if and (not (include "strongroom.arbiter" .)) (lookup "v1" "Secret" .Release.Namespace $bootstrap) }}

This release no longer uses the Secret {{ $bootstrap }}. After the rollout, delete it, and revoke it with
`strongroom cluster revoke-join-token ID`. In `strongroom cluster join-tokens`, it is the token that expires in 9999.
{{- end }}
{{- end -}}
