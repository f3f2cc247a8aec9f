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

if published=$(crane digest "$image:$version" 2>"$work/error"); then
    [ "$published" = "$digest" ] || fail "$image:$version exists with other contents. A release must have a new version"
else
    # Some registries report a repository that does not exist yet as denied.
    grep --quiet --extended-regexp 'MANIFEST_UNKNOWN|NAME_UNKNOWN|NOT_FOUND|DENIED' "$work/error" ||
        fail "cannot read $image. Check the name, and log in with \`docker login\` or \`crane auth login\`: $(tail -n 1 "$work/error")"
fi

# The published chart must pull the published image, and not a local one.
tar --extract --file "$dist/strongroom-$version.tgz" --directory "$work"
sed --in-place "s|^  repository: strongroom$|  repository: \"$image\"|" "$work/strongroom/values.yaml"
[[ $(helm template "$work/strongroom") == *"image: \"$image:$version\""* ]] || fail "the chart does not name $image"
helm package "$work/strongroom" --destination "$work" >/dev/null

sign_and_verify() {
    sign sign "$1"
    cosign verify --key "$public_key" --trusted-root "$work/root.json" --private-infrastructure "$1" >/dev/null
}

# The image gets its tag last, so that the tag never names an unsigned image.
crane push "$work/image" "$image@$digest"
sign_and_verify "$image@$digest"
crane tag "$image@$digest" "$version"

push_chart() { helm push "$work/strongroom-$version.tgz" "oci://$registry/charts" "$@" 2>&1; }
# Unlike crane and cosign, Helm does not fall back to HTTP for a registry on this machine.
pushed=$(push_chart) ||
    { [[ $registry =~ ^(localhost|127\.0\.0\.1): ]] && pushed=$(push_chart --plain-http); } ||
    fail "cannot push the chart: $pushed"
chart_digest=$(sed -n 's/^Digest: //p' <<<"$pushed")
sign_and_verify "$chart@$chart_digest"

echo "Published and signed:"
echo "  $image:$version@$digest"
echo "  oci://$chart:$version@$chart_digest"
