"""Material that is wrapped, imported, or sealed to a recipient."""

import hashlib
import os
from typing import Any

from Crypto.Protocol import HPKE
from cryptography.hazmat.primitives import hpke
from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey, MLKEM1024PrivateKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.keywrap import aes_key_unwrap_with_padding, aes_key_wrap_with_padding
from cryptography.hazmat.primitives.serialization import load_der_public_key
from strongroom.models import Algorithm, Scheme

from encryption import oaep_with
from pairs import generate, is_pair, load
from trial import MESSAGE, Key, Trial

X25519 = hpke.Suite(hpke.KEM.X25519, hpke.KDF.HKDF_SHA256, hpke.AEAD.AES_256_GCM)
WRAPPING: dict[str, list[Scheme]] = {
    "aes": ["aes-kwp"],
    "rsa": ["rsa-oaep-sha256", "rsa-aes-kwp", "rsa-oaep-sha1", "rsa-aes-kwp-sha1"],
    "x25519": ["hpke-x25519"],
}


def imported(trial: Trial, algorithm: Algorithm, scheme: Scheme, material: bytes | None = None) -> Key:
    """A key with this material, or with new one from here."""
    keys, material = trial.client.keys, material or _material(algorithm)
    name, key_id = trial.create(algorithm, None, "external")
    parameters = keys.import_parameters(name, scheme=scheme)
    read = X25519PublicKey.from_public_bytes if scheme == "hpke-x25519" else load_der_public_key
    keys.import_sealed(
        name, parameters.import_id, _wrap(scheme, read(parameters.public_key), material, parameters.info)
    )
    exported = keys.export(name).key_material
    if is_pair(algorithm):
        trial.same(f"export of {name}", load(algorithm, exported).spki, load(algorithm, material).spki)
    else:
        trial.same(f"export of {name}", exported, material)
    return Key(name, key_id, algorithm, material)


def wrapping(trial: Trial, key: Key) -> None:
    """Each side unwraps what the other one wrapped, with and without padding."""
    private: Any = load(key.algorithm, key.material).private if is_pair(key.algorithm) else key.material
    public = private.public_key() if is_pair(key.algorithm) else private
    for scheme in WRAPPING[key.algorithm.partition("-")[0]]:
        for material in [b"x", MESSAGE[:32] if scheme.startswith("rsa-oaep") else MESSAGE[:-3]]:
            ours = trial.client.wrap(key.name, material, scheme=scheme).wrapped
            trial.same(f"{scheme} of {key.name}", _unwrap(scheme, private, ours), material)
            # Without a scheme, the cluster does not try SHA-1.
            named = scheme if scheme.endswith("sha1") else None
            opened = trial.client.unwrap(key.name, _wrap(scheme, public, material), scheme=named).key_material
            trial.same(f"{key.name} unwraps {scheme}", opened, material)
        trial.schemes.add(scheme)


def recipients(trial: Trial) -> None:
    """An export opens for every kind of recipient."""
    key, keys = trial.generated("hmac-sha512"), trial.client.keys
    x_wing = load("x-wing", generate("x-wing"))
    expanded = hashlib.shake_256(x_wing.seed).digest(96)
    halves = MLKEM768PrivateKey.from_seed_bytes(expanded[:64]), X25519PrivateKey.from_private_bytes(expanded[64:])
    privates: list[Any] = [kind.generate() for kind in (X25519PrivateKey, MLKEM768PrivateKey, MLKEM1024PrivateKey)]
    known = [(private, private.public_key().public_bytes_raw()) for private in privates]
    for private, public in [*known, (hpke.MLKEM768X25519PrivateKey(*halves), x_wing.raw)]:
        opened = keys.export_sealed(key.name, recipient=public).open(private)
        trial.same(f"sealed to {type(private).__name__}", opened, key.material)
    small = load("ml-kem-512", generate("ml-kem-512"))
    answer = keys.export_sealed(key.name, recipient=small.raw)
    enc, ciphertext = answer.sealed[:768], answer.sealed[768:]
    receiver = HPKE.new(receiver_key=small.private, aead_id=HPKE.AEAD.AES256_GCM, enc=enc, info=answer.info)
    trial.same("sealed to ML-KEM-512", receiver.unseal(ciphertext), key.material)


def _material(algorithm: Algorithm) -> bytes:
    if is_pair(algorithm):
        return generate(algorithm)
    if algorithm.startswith("hmac"):
        # Longer than a block, so that HMAC hashes it first.
        return os.urandom(131)
    bits = {"chacha20-poly1305": 256, "aes-256-siv": 512, "opaque": 40}.get(algorithm) or int(algorithm.split("-")[1])
    return os.urandom(bits // 8)


def _oaep(scheme: Scheme) -> Any:
    return oaep_with("sha1" if scheme.endswith("sha1") else "sha256")


def _wrap(scheme: Scheme, public: Any, material: bytes, info: bytes = b"") -> bytes:
    if scheme == "aes-kwp":
        return aes_key_wrap_with_padding(public, material)
    if scheme == "hpke-x25519":
        return X25519.encrypt(material, public, info)
    if scheme.startswith("rsa-aes-kwp"):
        aes = os.urandom(32)
        return bytes(public.encrypt(aes, _oaep(scheme))) + _wrap("aes-kwp", aes, material)
    return bytes(public.encrypt(material, _oaep(scheme)))


def _unwrap(scheme: Scheme, private: Any, wrapped: bytes) -> bytes:
    if scheme == "aes-kwp":
        return aes_key_unwrap_with_padding(private, wrapped)
    if scheme == "hpke-x25519":
        return X25519.decrypt(wrapped, private, b"")
    if scheme.startswith("rsa-aes-kwp"):
        block = private.key_size // 8
        return _unwrap("aes-kwp", private.decrypt(wrapped[:block], _oaep(scheme)), wrapped[block:])
    return bytes(private.decrypt(wrapped, _oaep(scheme)))
