"""Sends the same requests to a real Vault and to Strongroom, and compares the responses.

The statuses and the shapes of the bodies must agree, and so must every value that is not random. A
request that is known to differ names its topic in the manual's table of differences.
"""

import hashlib
import os

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from support import ECDSA, MANUAL, SYMMETRIC, b64, permit_export, pkcs8

DATA, CONTEXT = b64("data"), b64("context")
TYPES = [*SYMMETRIC, "rsa-2048", *ECDSA, "ed25519", "hmac"]
HASHES = [f"sha{family}-{bits}" for family in (2, 3) for bits in (224, 256, 384, 512)]
# Fields whose text is the same in both systems. Booleans are always compared.
EQUAL = {"name", "type", "sum", "reference", "kdf", "key_version", "key_size"}
EQUAL |= {"latest_version", "auto_rotate_period", "convergent_encryption_version"}
EQUAL |= {f"min_{use}_version" for use in ["available", "decryption", "encryption"]}
# The manual's "responses": fields that only Vault has.
ONLY_IN_VAULT = {"backup_info", "restore_info", "hybrid_public_key", "last_renewal", "last_renewal_time"}


def shape(value, field=None):
    if field == "batch_results":
        # Vault fills the fields that do not apply to an item with zero values.
        used = [{key: it for key, it in item.items() if it or key == "reference"} for item in value]
        return [shape(item) for item in used]
    if isinstance(value, dict):
        return {key: shape(item, key) for key, item in value.items() if key not in ONLY_IN_VAULT}
    if isinstance(value, list):
        # Warnings and errors are compared by their presence.
        return bool(value) if field in ("errors", "warnings") else [shape(item) for item in value]
    return value if field in EQUAL or isinstance(value, bool) else type(value).__name__


class Both:
    """Sends requests to both systems, and collects the differences."""

    def __init__(self, vault, ours):
        self.apis, self.differences, self.count = (vault, ours), [], 0

    def send(self, method, path, body=None, differs=None, *, headers=None, view=shape):
        """A value in `body` may be a pair: one for Vault, and one for Strongroom."""
        replies = [api.send(method, path, pick(body, n), headers) for n, api in enumerate(self.apis)]
        (theirs, their_body), (status, our_body) = replies
        self.count += 1
        agree = theirs == status and view(their_body) == view(our_body)
        agree |= (theirs, status) == (500, 400)  # The manual's "status codes".
        if differs:
            assert f"\n| {differs} |" in MANUAL
        if agree == bool(differs):
            request = f"{method} {path} {str(body)[:200]} {headers or ''} differs={differs}"
            self.differences.append(f"{request}\n  Vault: {replies[0]}\n  ours:  {replies[1]}")
        return their_body, our_body

    def put(self, path, differs=None, **body):
        return self.send("PUT", f"transit/{path}", body, differs)

    def get(self, path, differs=None):
        return self.send("GET", f"transit/{path}", None, differs)

    def made(self, field, path, **body):
        return tuple(reply["data"][field] for reply in self.put(path, **body))


def pick(value, side):
    if isinstance(value, tuple):
        return value[side]
    if isinstance(value, dict):
        return {key: pick(item, side) for key, item in value.items()}
    return [pick(item, side) for item in value] if isinstance(value, list) else value


def each(function, pair):
    return tuple(map(function, pair))


def status_only(_):
    return None


@pytest.fixture(scope="module")
def systems(vault, ours):
    permit_export()
    both = Both(vault, ours)
    both.send("LIST", "transit/keys")
    for kind in TYPES:
        both.put(f"keys/{kind}", type=kind, key_size=32 * (kind == "hmac"), exportable=True)
        both.put(f"keys/{kind}/rotate")
    both.put("keys/derived", derived=True)
    both.put("keys/convergent", derived=True, convergent_encryption=True)
    both.put("keys/derived-ed25519", derived=True, type="ed25519")
    yield both
    print(f"compared {both.count} requests")


@pytest.fixture
def both(systems):
    yield systems
    differences, systems.differences = systems.differences, []
    if differences:
        pytest.fail("\n".join(differences), pytrace=False)


def test_requests_and_paths(both):
    for method, path in [
        ("LIST", "keys"),
        ("LIST", "keys/"),
        ("GET", "keys?list=true"),
        ("GET", "keys"),
        ("GET", "encrypt/derived"),
        ("DELETE", "encrypt/derived"),
        ("PUT", "keys/derived/"),
        ("PUT", "nothing"),
        ("PUT", "encrypt"),
        ("POST", "random"),
    ]:
        both.send(method, f"transit/{path}")
    both.send("GET", "nowhere/keys")
    for body in [b"", b"null", b"{", b"[]", b'"text"', b'{"bytes": "8"}', b'{"other": 1}']:
        both.send("PUT", "transit/random", body)
    for token in ["", "wrong"]:
        both.send("LIST", "transit/keys", headers={"X-Vault-Token": token})
    bearer = {"X-Vault-Token": "", "Authorization": "Bearer wrong"}
    both.send("LIST", "transit/keys", headers=bearer)
    both.send("PUT", "transit/random", headers={"X-Vault-Wrap-TTL": "0"})
    both.send("PUT", "transit/random", headers={"X-Vault-Wrap-TTL": "1m"}, differs="tokens")
    both.get("cache-config", differs="not served")


def test_creating_keys(both):
    for name in [*TYPES, "derived", "convergent", "derived-ed25519", "absent"]:
        both.get(f"keys/{name}")
    for number, body in enumerate(
        [
            {"type": "des"},
            {"type": "hmac"},
            {"type": "hmac", "key_size": 31},
            {"type": "hmac", "key_size": "512"},
            {"type": "hmac", "key_size": 513},
            {"key_size": 32},
            {"convergent_encryption": True},
            {"type": "ecdsa-p256", "derived": True},
            {"type": "rsa-2048", "derived": True},
            {"type": "ed25519", "derived": True, "convergent_encryption": True},
            {"derived": "true", "exportable": "1"},
            {"derived": "perhaps"},
            {"allow_plaintext_backup": True},
            *({"auto_rotate_period": it} for it in [0, 60, 3600, "7200", "1h30m", "7d", "", -1, "x"]),
        ]
    ):
        both.put(f"keys/new-{number}", **body)
    both.put("keys/derived", type="ed25519", differs="responses")
    both.put("keys/With.Capitals_1")
    both.put("keys/_first", differs="names")
    both.put("keys/" + "n" * 129, differs="names")


def test_configuring_trimming_and_deleting(both):
    both.put("keys/aging")
    old = both.made("ciphertext", "encrypt/aging", plaintext=DATA)
    for _ in range(4):
        both.put("keys/aging/rotate")
    both.put("keys/aging/trim", min_available_version=1)
    for body in [
        {},
        {"min_decryption_version": 0},
        {"min_decryption_version": -1},
        {"min_decryption_version": 9},
        {"min_encryption_version": 9},
        {"min_decryption_version": 3, "min_encryption_version": 2},
        {"min_decryption_version": 3, "min_encryption_version": 4},
        {"auto_rotate_period": "1m"},
        {"auto_rotate_period": "48h"},
        {"auto_rotate_period": 0},
        {"exportable": False},
    ]:
        both.put("keys/aging/config", **body)
    both.put("decrypt/aging", ciphertext=old)
    both.put("rewrap/aging", ciphertext=old)
    for version in [-1, 2, 3, 4, 6]:
        both.put("encrypt/aging", plaintext=DATA, key_version=version)
        both.put("hmac/aging", input=DATA, key_version=version)
    both.put("keys/aging/trim")
    for version in [0, 4, 2, 1, 3]:
        both.put("keys/aging/trim", min_available_version=version)
    both.put("keys/aging/config", min_decryption_version=2)
    both.send("DELETE", "transit/keys/aging")
    both.put("keys/aging/config", deletion_allowed=True)
    both.put("keys/aging/config", exportable=True, differs="exportability")
    both.send("DELETE", "transit/keys/aging")
    for name in ["aging", "absent"]:
        both.get(f"keys/{name}")
        both.send("DELETE", f"transit/keys/{name}")
        both.put(f"keys/{name}/rotate")
        both.put(f"keys/{name}/config", deletion_allowed=True)
        both.put(f"keys/{name}/trim", min_available_version=1)
        both.put(f"decrypt/{name}", ciphertext=old)
    both.put("keys/aging", differs="deletion")


@pytest.mark.parametrize("name", [*SYMMETRIC, "rsa-2048", "derived", "convergent"])
def test_encryption(both, name):
    context = {"context": CONTEXT}
    value = both.made("ciphertext", f"encrypt/{name}", plaintext=DATA, key_version=1, **context)
    both.put(f"encrypt/{name}", plaintext="", **context)
    both.put(f"encrypt/{name}", plaintext=DATA)
    assert both.made("plaintext", f"decrypt/{name}", ciphertext=value, **context) == (DATA, DATA)
    both.put(f"decrypt/{name}", ciphertext=value, context=DATA)
    both.put(f"rewrap/{name}", ciphertext=value, **context)
    both.put(f"rewrap/{name}", ciphertext=value, key_version=7, **context)
    tampered = each(lambda it: it[:-12] + "AAAAAAAA" + it[-4:], value)
    for wrong in [tampered, "", "x", "vault:v1", "vault:vx:AA==", "vault:v9:AA==", "vault:v1:!"]:
        both.put(f"decrypt/{name}", ciphertext=wrong, **context)
    differs = "RSA" if name == "rsa-2048" else None
    both.put(f"datakey/plaintext/{name}", differs, **context)
    both.put(f"datakey/wrapped/{name}", differs, bits=128, **context)
    if not differs:
        bound = {"associated_data": DATA, **context}
        value = both.made("ciphertext", f"encrypt/{name}", plaintext=DATA, **bound)
        both.put(f"decrypt/{name}", ciphertext=value, **bound)
        both.put(f"decrypt/{name}", ciphertext=value, **context)


def test_invalid_encryption(both):
    name = "aes256-gcm96"
    for body in [
        {},
        {"plaintext": "!"},
        {"plaintext": "ZGF0YQ"},
        {"plaintext": DATA, "context": "!"},
        {"plaintext": DATA, "associated_data": "!"},
        {"plaintext": DATA, "nonce": b64(bytes(12))},
        {"plaintext": DATA, "key_version": "x"},
        {"plaintext": [DATA]},
    ]:
        both.put(f"encrypt/{name}", **body)
    for other in ["ed25519", "ecdsa-p256", "hmac"]:
        both.put(f"encrypt/{other}", plaintext=DATA)
        both.put(f"decrypt/{other}", ciphertext=f"vault:v1:{DATA}")
    for path in [f"datakey/other/{name}", "datakey/plaintext/absent", f"decrypt/{name}"]:
        both.put(path)
    both.put(f"datakey/plaintext/{name}", bits=100)
    both.put(f"encrypt/{name}", plaintext=b64(bytes(65536)))
    both.put(f"encrypt/{name}", plaintext=b64(bytes(65537)), differs="sizes")
    both.put("encrypt/rsa-2048", plaintext=b64(bytes(191)))
    both.put("encrypt/rsa-2048", plaintext=DATA, padding_scheme="oaep")
    both.put("encrypt/rsa-2048", plaintext=DATA, padding_scheme="pkcs1v15", differs="RSA")
    for number, body in enumerate(
        [
            {},
            {"context": CONTEXT},
            {"context": CONTEXT, "convergent_encryption": True},
            {"convergent_encryption": True},
            {"type": "chacha20-poly1305"},
            {"type": "ecdsa-p256"},
        ]
    ):
        both.put(f"encrypt/upsert-{number}", plaintext=DATA, **body)
        both.get(f"keys/upsert-{number}")


def test_batches(both):
    name = "aes256-gcm96"
    value = both.made("ciphertext", f"encrypt/{name}", plaintext=DATA)
    signature = both.made("signature", "sign/ed25519", input=DATA)
    mac = both.made("hmac", "hmac/hmac", input=DATA)
    for path, good, bad in [
        (f"encrypt/{name}", {"plaintext": DATA}, {"plaintext": "!"}),
        (f"decrypt/{name}", {"ciphertext": value}, {"ciphertext": "x"}),
        (f"rewrap/{name}", {"ciphertext": value}, {"ciphertext": "x"}),
        ("sign/ed25519", {"input": DATA}, {"input": "!"}),
        ("hmac/hmac", {"input": DATA}, {"input": "!"}),
        ("verify/ed25519", {"input": DATA, "signature": signature}, {"input": DATA, "signature": "x"}),
        ("verify/hmac", {"input": DATA, "hmac": mac}, {"input": DATA, "hmac": "x"}),
    ]:
        for items in [[good], [good | {"reference": "r"}, good], [good, bad], [bad], [], "x", [1]]:
            both.put(path, batch_input=items)
        both.put(path, batch_input=[good, {}])
        if "crypt" in path:
            both.put(path, batch_input=[good, bad], partial_failure_response_code=207)
            both.put(path, batch_input=[bad], partial_failure_response_code=207)
            both.put(path, batch_input=[good, good | {"context": CONTEXT}])
    both.put(f"encrypt/{name}", batch_input=[{"plaintext": DATA}] * 1001, differs="sizes")


@pytest.mark.parametrize("name", ["rsa-2048", *ECDSA, "ed25519", "derived-ed25519"])
def test_signatures(both, name):
    digest = b64(hashlib.sha256(b"data").digest())
    hashing = [{"prehashed": True}, {"hash_algorithm": "sha2-512"}, {"hash_algorithm": "sha3-224"}]
    for options in [
        {},
        {"key_version": 1},
        {"marshaling_algorithm": "jws"},
        {"signature_algorithm": "pkcs1v15"},
        {"salt_length": "hash"},
        {"salt_length": 20},
        *([] if "ed25519" in name else hashing),
    ]:
        fields = {"input": digest, "context": CONTEXT, **options}
        signature = both.made("signature", f"sign/{name}", **fields)
        fields.pop("key_version", None)
        assert both.made("valid", f"verify/{name}", **fields, signature=signature) == (True, True)
        both.put(f"verify/{name}", **fields | {"input": b64(bytes(32))}, signature=signature)
    for options in [
        {"input": "!"},
        {"key_version": 9},
        {"hash_algorithm": "md5"},
        {"hash_algorithm": "none"},
        {"marshaling_algorithm": "pem"},
        {"salt_length": "long"},
    ]:
        both.put(f"sign/{name}", **{"input": DATA, "context": CONTEXT, **options})
    both.put(f"sign/{name}/sha2-256", input=DATA)
    for wrong in ["", "x", "vault:v1", "vault:v9:AA==", "vault:v1:!", "vault:v1:AA=="]:
        both.put(f"verify/{name}", input=DATA, context=CONTEXT, signature=wrong)


def test_invalid_signing(both):
    for name in ["aes256-gcm96", "hmac", "absent"]:
        both.put(f"sign/{name}", input=DATA)
        both.put(f"verify/{name}", input=DATA, signature=f"vault:v1:{DATA}")
    both.put("sign/rsa-2048", input=DATA, signature_algorithm="other")
    both.put("sign/rsa-2048", input=DATA, prehashed=True)
    both.put("sign/rsa-2048", input=DATA, salt_length=300)
    both.put("sign/rsa-2048/sha1", input=DATA)
    both.put("sign/rsa-2048/none", input=DATA, prehashed=True, signature_algorithm="pkcs1v15")
    both.put("sign/ecdsa-p256/sha1", input=b64(bytes(20)), prehashed=True)
    both.put("sign/ecdsa-p256/sha1", input=DATA, differs="signatures")
    both.put("sign/ed25519", input=DATA, prehashed=True)
    both.put("sign/ed25519/sha2-512", input=DATA, differs="signatures")
    both.put("verify/ed25519", input=DATA, signature="vault:v1:AA==", hmac="vault:v1:AA==", differs="signatures")


def test_hmacs_hashes_and_random_bytes(both):
    for name in [*TYPES, "derived"]:
        mac = both.made("hmac", f"hmac/{name}", input=DATA)
        both.put(f"verify/{name}", input=DATA, hmac=mac)
        both.put(f"verify/{name}", input=CONTEXT, hmac=mac)
    for algorithm in [*HASHES, "sha1", "md5"]:
        both.put(f"hmac/hmac/{algorithm}", input=DATA)
        both.put(f"hash/{algorithm}", input=DATA)
        both.put("hash", input=DATA, algorithm=algorithm, format="base64")
    for body in [{}, {"input": ""}, {"input": "!"}]:
        both.put("hmac/hmac", **body)
        both.put("hash", **body)
    both.put("hmac/absent", input=DATA)
    both.put("hash", input=DATA, format="octal")
    for wrong in ["x", "vault:v9:AA==", "vault:v1:!", "vault:v1:AA=="]:
        both.put("verify/hmac", input=DATA, hmac=wrong)
    for path in ["random/16", "random/platform", "random/platform/16", "random/other", "random/0"]:
        both.put(path, format="hex")
    for body in [{"bytes": -1}, {"bytes": 65536}, {"bytes": 1 << 20}, {"format": "octal"}]:
        both.put("random", **body)
    both.put("random", bytes=65537, differs="sizes")


def test_export_and_backup(both):
    for name in [*TYPES, "derived", "absent"]:
        for kind in ["encryption-key", "signing-key", "hmac-key", "public-key"]:
            both.get(f"export/{kind}/{name}")
    for version in ["1", "v1", "latest", "9", "x"]:
        both.get(f"export/signing-key/ed25519/{version}")
    both.get("export/other/ed25519")
    both.put("keys/saved", exportable=True, allow_plaintext_backup=True)
    for name in ["absent", "derived", "ed25519"]:
        both.get(f"backup/{name}")
    backup = each(lambda reply: reply["data"]["backup"], both.get("backup/saved"))
    for body in [{}, {"backup": "!"}, {"backup": DATA}, {"backup": backup}]:
        both.put("restore", **body)
    both.put("restore", backup=backup, force=True)
    both.put("restore/derived", backup=backup)
    both.put("keys/replaced")
    both.put("restore/replaced", backup=backup, force=True, differs="backups")


def test_import(both):
    def wrapped(material):
        return tuple(api.wrap(material) for api in both.apis)

    for api in both.apis:
        api.wrapping_key()
    both.get("wrapping_key")
    curve = ec.generate_private_key(ec.SECP256R1())
    for kind, material in [
        ("aes128-gcm96", os.urandom(16)),
        ("aes256-gcm96", os.urandom(32)),
        ("chacha20-poly1305", os.urandom(32)),
        ("hmac", os.urandom(48)),
        ("ed25519", pkcs8(ed25519.Ed25519PrivateKey.generate())),
        ("ecdsa-p256", pkcs8(curve)),
        ("rsa-2048", pkcs8(rsa.generate_private_key(65537, 2048))),
    ]:
        key = f"keys/imported-{kind}"
        both.put(f"{key}/import", type=kind, ciphertext=wrapped(os.urandom(24)))
        for _ in range(2):
            both.put(f"{key}/import", type=kind, ciphertext=wrapped(material))
        both.put(f"{key}/rotate")
        both.get(key)
    secret = wrapped(os.urandom(32))
    for name in ["imported-aes256-gcm96", "aes256-gcm96", "absent"]:
        both.put(f"keys/{name}/import_version", ciphertext=secret)
    for body in [{"ciphertext": it} for it in ["", "!", DATA, b64(bytes(560))]]:
        both.put("keys/bad/import", **body)
    for body in [{"type": "des"}, {"hash_function": "MD5"}, {"hash_function": "SHA512"}]:
        both.put("keys/bad/import", ciphertext=secret, **body)
    both.put("keys/rotating/import", ciphertext=secret, allow_rotation=True, derived=True)
    both.put("keys/rotating/rotate", differs="responses")
    form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    pem = curve.public_key().public_bytes(*form).decode()
    both.put("keys/public/import", type="ecdsa-p256", public_key=pem)
    both.get("keys/public")
    both.put("sign/public", input=DATA)
    signature = both.made("signature", "sign/imported-ecdsa-p256", input=DATA)
    both.put("verify/public", input=DATA, signature=signature)


def test_tokens_and_status(both):
    def fields(reply):
        inner = reply and (reply.get("auth") or reply.get("data"))
        return reply and set(inner or reply) - ONLY_IN_VAULT

    def send(path, body=None, method="PUT", **options):
        return both.send(method, path, body, view=options.pop("view", fields), **options)

    for path in ["sys/init", "sys/health", "sys/seal-status", "sys/leader"]:
        theirs, ours = send(path, method="GET", view=status_only)
        assert all(type(ours[key]) is type(theirs[key]) for key in ours), (ours, theirs)
    created = send("auth/token/create", {"ttl": "10m", "policies": ["default"]})
    token, accessor = (each(lambda it, f=f: it["auth"][f], created) for f in ["client_token", "accessor"])
    for operation in ["lookup", "renew", "revoke", "lookup", "renew", "revoke"]:
        send(f"auth/token/{operation}", {"token": token})
        send("auth/token/lookup-accessor", {"accessor": accessor})
    send("auth/token/revoke-accessor", {"accessor": accessor})
    send("auth/token/renew-self")
    send("auth/token/create", {"ttl": "soon"})
    for body in [{"num_uses": 1}, {"period": "1h"}, {"no_parent": True}]:
        send("auth/token/create", body, differs="tokens")
    for body in [{}, {"path": "transit/keys"}, {"paths": ["transit/keys", "transit/hash"]}]:
        send("sys/capabilities-self", body)
    send("sys/internal/ui/mounts/nowhere", method="GET")
