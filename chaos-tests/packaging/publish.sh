#!/bin/bash
# Signs the files of `cargo xtask dist` with a key in a Strongroom cluster, publishes them to a real registry, and
# verifies them as the manual says.
. "$(dirname "$0")/common.sh"
PATH=$(dirname "$STRONGROOM_BIN"):$STRONGROOM_PUBLISHING_PATH
export HOME=$PWD COSIGN_PASSWORD=secret SSL_CERT_FILE=$PWD/registry.crt
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY DOCKER_CONFIG "${!XDG_@}" "${!HELM_@}"
version=$(strongroom --version | cut -d ' ' -f 2)
registry=registry.example/kms
key=hashivault://releases

# Usage: rejects MESSAGE COMMAND...
rejects() {
    if "${@:2}" >rejected.log 2>&1; then fail "${*:2} must fail"; fi
    grep -q -- "$1" rejected.log || fail "${*:2} must report \"$1\": $(cat rejected.log)"
}
sign() { "$ROOT/packaging/sign.sh" "$@"; }
publish() { "$ROOT/packaging/publish.sh" "$@"; }
verify_files() { (cd dist && follow docs/operating/deploy.md 'Verify a release'); }
verify_registry() { grep -E '^(cosign verify|helm show) ' "$ROOT/docs/operating/deploy.md" | bash -ex; }

# Usage: start_registry ADDRESS YAML
start_registry() {
    printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\n%s\n' "$PWD/$1" "$2" >"$1.yaml"
    REGISTRY_HTTP_ADDR=$1 env -u REGISTRY_BIN "$REGISTRY_BIN" serve "$1.yaml" >"$1.log" 2>&1 &
    eventually grep -q listening "$1.log"
}

echo '127.0.0.1 registry.example' >>/etc/hosts
openssl req -x509 -newkey rsa:2048 -noenc -keyout registry.key -out registry.crt -subj /CN=registry \
    -addext subjectAltName=DNS:registry.example 2>/dev/null
htpasswd -B -b -c users maintainer password
start_registry 127.0.0.1:443 'http: {tls: {certificate: registry.crt, key: registry.key}}
auth: {htpasswd: {realm: test, path: users}}'
start_registry 127.0.0.1:5000 'http: {}'
start_cluster
# shellcheck source=/dev/null
. strongroom-dev/vault.env
# shellcheck source=/dev/null
. strongroom-dev/env
cp -R "$STRONGROOM_DIST" dist
rm -f dist/SHA256SUMS.sig

# Keys in files
mkdir keys
for algorithm in RSA ED25519; do
    openssl genpkey -quiet -algorithm $algorithm -out keys/$algorithm.pem
    cosign import-key-pair --key keys/$algorithm.pem --output-key-prefix keys/$algorithm
done
rejects 'ECDSA P-256 or RSA' sign keys/ED25519.key
rejects import-key-pair sign keys/RSA.pem
COSIGN_PASSWORD=wrong rejects COSIGN_PASSWORD sign keys/RSA.key
rejects 'must be signed' publish keys/RSA.key dist localhost:5000
sign keys/RSA.key dist
cp keys/RSA.pub dist/cosign.pub
verify_files
publish keys/RSA.key dist localhost:5000
cp -R dist rsa

# A key in the cluster
cosign generate-key-pair --kms $key
cp cosign.pub dist
rejects 'Error verifying data' verify_files
rejects 'must be signed' publish $key dist $registry
sign $key
# An auditor can read the public key, but cannot sign.
VAULT_TOKEN=$(strongroom token create reader --role auditor --ttl 1h -o name) rejects 'permission denied' sign $key
sign $key dist
verify_files
rejects 'log in' publish $key dist $registry
crane auth login registry.example --username maintainer --password password
publish $key dist $registry
verify_registry
# A maintainer can repeat the command, which changes no digest.
chart_digest=$(crane digest "$registry/charts/strongroom:$version")
publish $key dist $registry
publish keys/RSA.key rsa localhost:5000
verify_registry
[ "$(crane digest "$registry/charts/strongroom:$version")" = "$chart_digest" ] || fail "the chart was replaced"
rejects 'no matching' cosign verify --key keys/RSA.pub --private-infrastructure "$registry/strongroom:$version"
helm template "oci://$registry/charts/strongroom" --version "$version" | grep "image: \"$registry/strongroom:$version\""
[ "$(skopeo inspect --format '{{.Digest}}' "oci-archive:$(echo dist/*.oci.tar)")" = \
    "$(skopeo inspect --format '{{.Digest}}' "docker://$registry/strongroom:$version")" ] || fail "another image was published"

# A registry that denies reading a tag must not get another chart with that tag.
mkdir denying
printf '#!/bin/sh\n[ "$1" != digest ] || { echo DENIED >&2; exit 1; }\nexec %s "$@"\n' "$(command -v crane)" >denying/crane
chmod +x denying/crane
PATH=$PWD/denying:$PATH rejects 'cannot read' publish $key dist $registry

# Changes after the signature
helm push "dist/strongroom-$version.tgz" "oci://$registry/charts"
rejects 'no signatures found' verify_registry
rejects "charts/strongroom:$version exists with other contents" publish $key dist $registry
crane mutate --label changed=true "$registry/strongroom:$version"
rejects "kms/strongroom:$version exists with other contents" publish $key dist $registry
echo >>"dist/strongroom-$version.tgz"
rejects FAILED verify_files
rejects 'have changed' publish $key dist $registry
