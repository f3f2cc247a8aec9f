# shellcheck shell=bash
# Signs with cosign. The scripts that source this file first set `key` to a file or a URI that cosign accepts.
set -euo pipefail

fail() {
    echo "error: $*" >&2
    exit 1
}

work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

# These two files name no services, so that cosign sends nothing to Sigstore's public log.
cosign signing-config create --out "$work/signing.json"
cosign trusted-root create --out "$work/root.json"

public_key=$work/key.pub
cosign public-key --key "${key:?}" >"$public_key" ||
    fail "cosign cannot use the key $key. It must be a URI such as hashivault://NAME, or a file from" \
        "\`cosign generate-key-pair\` or \`cosign import-key-pair\`, whose password is in COSIGN_PASSWORD"
# Other keys do not sign a SHA-256 digest, which the manual's commands verify.
[[ $(openssl pkey -pubin -in "$public_key" -noout -text) =~ prime256v1|Modulus: ]] ||
    fail "the key $key must be an ECDSA P-256 or RSA key"

# Usage: sign COMMAND ARGUMENT...
sign() {
    cosign "$1" --yes --key "$key" --signing-config "$work/signing.json" --trusted-root "$work/root.json" "${@:2}"
}
