#!/bin/bash
# Usage: publish.sh KEY FOLDER REGISTRY
# Pushes the image and the chart in the signed FOLDER of `cargo xtask dist`, and signs both in the registry. After a
# failure, you can run it again.
key=$1 dist=$2 registry=$3
. "$(dirname "$0")/signing.sh"

openssl dgst -sha256 -verify "$public_key" -signature "$dist/SHA256SUMS.sig" "$dist/SHA256SUMS" ||
    fail "the checksums in $dist must be signed with the key $key"
(cd "$dist" && sha256sum --check --quiet SHA256SUMS) || fail "the files in $dist have changed since they were signed"

mkdir "$work/image"
tar --extract --file "$dist"/strongroom-*.oci.tar --directory "$work/image"
version=$(jq --raw-output '.manifests[0].annotations["org.opencontainers.image.ref.name"]' "$work/image/index.json")
digest=$(jq --raw-output '.manifests[0].digest' "$work/image/index.json")
image=$registry/strongroom
chart=$registry/charts/strongroom

# Prints the digest of a repository's tag for this version, or nothing if there is no such tag.
published_digest() {
    crane digest "$1:$version" 2>"$work/error" && return
    # Some registries report a repository that does not exist yet as denied, so the list of tags must agree.
    if ! grep --quiet --extended-regexp 'MANIFEST_UNKNOWN|NAME_UNKNOWN|NOT_FOUND|DENIED' "$work/error" ||
        grep --quiet --line-regexp --fixed-strings "$version" <(crane ls "$1" 2>/dev/null); then
        fail "cannot read $1. Check the name, and log in with \`docker login\` or \`crane auth login\`: $(tail -n 1 "$work/error")"
    fi
}

# Unlike crane and cosign, Helm does not fall back to HTTP for a registry on this machine.
helm_with_registry() {
    helm "$@" >"$work/helm.log" 2>&1 ||
        { [[ $registry =~ ^(localhost|127\.0\.0\.1): ]] && helm "$@" --plain-http >"$work/helm.log" 2>&1; } ||
        fail "\`helm $1\` failed: $(cat "$work/helm.log")"
}

sign_and_verify() {
    sign sign "$1"
    cosign verify --key "$public_key" --trusted-root "$work/root.json" --private-infrastructure "$1" >/dev/null
}

refuse_to_replace() { fail "$1:$version exists with other contents. A release must have a new version"; }

# The published chart must pull the published image, and not a local one.
tar --extract --file "$dist/strongroom-$version.tgz" --directory "$work"
sed --in-place "s|^  repository: strongroom$|  repository: \"$image\"|" "$work/strongroom/values.yaml"
[[ $(helm template "$work/strongroom") == *"image: \"$image:$version\""* ]] || fail "the chart does not name $image"
helm package "$work/strongroom" --destination "$work" >/dev/null

image_digest=$(published_digest "$image")
[ "${image_digest:-$digest}" = "$digest" ] || refuse_to_replace "$image"
chart_digest=$(published_digest "$chart")
if [ -n "$chart_digest" ]; then
    # A chart's digest depends on the time of packaging, so compare its files.
    helm_with_registry pull "oci://$chart@$chart_digest" --untar --untardir "$work/published"
    diff --recursive "$work/published/strongroom" "$work/strongroom" || refuse_to_replace "$chart"
fi

crane push "$work/image" "$image@$digest"
sign_and_verify "$image@$digest"
if [ -z "$chart_digest" ]; then
    helm_with_registry push "$work/strongroom-$version.tgz" "oci://$registry/charts"
    chart_digest=$(sed -n 's/^Digest: //p' "$work/helm.log")
fi
sign_and_verify "$chart@$chart_digest"
# The tag comes last. It then never names an unsigned image, and a failed run can be repeated with a rebuilt image.
crane tag "$image@$digest" "$version"

echo "Published and signed:"
echo "  $image:$version@$digest"
echo "  oci://$chart:$version@$chart_digest"
