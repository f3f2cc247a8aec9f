#!/bin/bash
# Usage: sign.sh KEY [FOLDER]
# Signs the checksums in the FOLDER of `cargo xtask dist`. Without a folder, it only checks that the key can sign.
key=$1
. "$(dirname "$0")/signing.sh"
# The trial signature is on a text that no one can mistake for checksums.
echo 'A test of the release key' >"$work/SHA256SUMS"
checksums=${2:-$work}/SHA256SUMS

sign sign-blob --bundle "$work/bundle.json" "$checksums"
# Both OpenSSL and cosign verify a bare signature, but only cosign reads a bundle.
jq --raw-output .messageSignature.signature "$work/bundle.json" | base64 --decode >"$work/signature"
openssl dgst -sha256 -verify "$public_key" -signature "$work/signature" "$checksums" ||
    fail "the signature does not match the public key of $key"
install -m 644 "$work/signature" "$checksums.sig"
