"""Ciphertexts, as docs/using/encryption.md describes them."""

import os
from base64 import b64decode, b64encode
from typing import Any, get_args

from Crypto.Cipher import ChaCha20_Poly1305
from cryptography.hazmat.primitives import keywrap
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.ciphers import Cipher, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, AESGCMSIV, AESSIV
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.cmac import CMAC
from strongroom import Decrypt, Encrypt
from strongroom.models import Algorithm, Scheme

from pairs import load
from signatures import HASHES
from trial import MESSAGE, Key, Trial, done

SUITES: dict[Algorithm, tuple[int, int]] = {
    "aes-256-gcm": (1, 24),
    "chacha20-poly1305": (2, 24),
    "aes-128-gcm": (3, 12),
    "aes-192-gcm": (4, 12),
    "aes-256-gcm-siv": (5, 12),
    "aes-256-siv": (6, 0),
}
"""The number of each, and the bytes of its nonce."""
TAG = 16


def aead(trial: Trial, key: Key) -> None:
    """Each side opens what the other one encrypted."""
    suite, nonce_bytes = SUITES[key.algorithm]
    header = bytes([1, suite]) + bytes.fromhex(key.id) + (1).to_bytes(4)
    items, theirs = [Encrypt(MESSAGE), Encrypt(b"x", MESSAGE), Encrypt(b"", b"aad")], []
    for item, made in zip(items, done(trial.client.encrypt_batch(key.name, items)), strict=True):
        aad = b"strongroom.envelope.v1\0" + header + len(item.aad).to_bytes(8) + item.aad
        trial.same(f"header of {key.name}", made.ciphertext[: len(header)], header)
        rest = made.ciphertext[len(header) :]
        opened = _open(key, rest[:nonce_bytes], rest[nonce_bytes:], aad)
        trial.same(f"ciphertext of {key.name}", opened, item.plaintext)
        nonce = os.urandom(nonce_bytes)
        theirs.append(Decrypt(header + nonce + _seal(key, nonce, item.plaintext, aad), item.aad))
    plaintexts = [it.plaintext for it in done(trial.client.decrypt_batch(key.name, theirs))]
    trial.same(f"{key.name} decrypts", plaintexts, [item.plaintext for item in items])


def raw_modes(trial: Trial, key: Key) -> None:
    """Both sides make the same ciphertext in each mode, and the cluster decrypts it."""
    plain, iv, aes = os.urandom(32), os.urandom(16), AES(key.material)
    for mode, expected in {
        "cbc": Cipher(aes, modes.CBC(iv)).encryptor().update(plain + bytes([16] * 16)),
        "ctr": Cipher(aes, modes.CTR(iv)).encryptor().update(plain),
        "gcm": AESGCM(key.material).encrypt(iv, plain, None),
        "kw": keywrap.aes_key_wrap(key.material, plain),
        "kwp": keywrap.aes_key_wrap_with_padding(key.material, plain),
    }.items():
        if mode.startswith("kw") and key.algorithm == "aes-192-raw":
            continue  # AWS-LC has no key wrap with 192 bits.
        body = {"mode": mode} | ({} if mode.startswith("kw") else {"iv": b64encode(iv).decode()})
        path = f"/v1/keys/{key.name}/raw-"
        made = trial.client.call("POST", path + "encrypt", body | {"plaintext": b64encode(plain).decode()})
        trial.same(f"{mode} of {key.name}", b64decode(made["ciphertext"]), expected)
        opened = trial.client.call("POST", path + "decrypt", body | {"ciphertext": made["ciphertext"]})
        trial.same(f"{key.name} decrypts {mode}", b64decode(opened["plaintext"]), plain)


def oaep(trial: Trial, key: Key) -> None:
    """With every hash, and the longest plaintext that it allows."""
    private = load(key.algorithm, key.material).private
    for scheme in [scheme for scheme in get_args(Scheme) if scheme.startswith("rsa-oaep")]:
        name = scheme.rpartition("-")[2]
        plaintext = MESSAGE[: private.key_size // 8 - 2 * HASHES[name].digest_size - 2]
        ours = trial.client.encrypt(key.name, plaintext, scheme=scheme).ciphertext
        trial.same(f"{scheme} of {key.name}", private.decrypt(ours, oaep_with(name)), plaintext)
        theirs = private.public_key().encrypt(plaintext, oaep_with(name))
        opened = trial.client.decrypt(key.name, theirs, scheme=scheme).plaintext
        trial.same(f"{key.name} decrypts {scheme}", opened, plaintext)
        trial.schemes.add(scheme)


def oaep_with(name: str) -> padding.OAEP:
    """MGF1 has the same hash, and there is no label."""
    return padding.OAEP(padding.MGF1(HASHES[name]), HASHES[name], None)


def _seal(key: Key, nonce: bytes, plaintext: bytes, aad: bytes) -> bytes:
    if key.algorithm == "chacha20-poly1305":
        return b"".join(_xchacha(key, nonce, aad).encrypt_and_digest(plaintext))
    if key.algorithm == "aes-256-siv":
        sealed = AESSIV(key.material).encrypt(plaintext, [aad])
        return sealed[TAG:] + sealed[:TAG]
    return _gcm(key, nonce).encrypt(nonce[-12:], plaintext, aad)


def _open(key: Key, nonce: bytes, sealed: bytes, aad: bytes) -> bytes:
    if key.algorithm == "chacha20-poly1305":
        return bytes(_xchacha(key, nonce, aad).decrypt_and_verify(sealed[:-TAG], sealed[-TAG:]))
    if key.algorithm == "aes-256-siv":
        return AESSIV(key.material).decrypt(sealed[-TAG:] + sealed[:-TAG], [aad])
    return _gcm(key, nonce).decrypt(nonce[-12:], sealed, aad)


def _xchacha(key: Key, nonce: bytes, aad: bytes) -> Any:
    cipher = ChaCha20_Poly1305.new(key=key.material, nonce=nonce)
    cipher.update(aad)
    return cipher


def _gcm(key: Key, nonce: bytes) -> AESGCM | AESGCMSIV:
    if key.algorithm == "aes-256-gcm-siv":
        return AESGCMSIV(key.material)
    if key.algorithm != "aes-256-gcm":
        return AESGCM(key.material)
    # XAES-256-GCM derives a key from the first half of the nonce: NIST SP 800-108 with CMAC, in counter mode.
    derived = b""
    for counter in [1, 2]:
        cmac = CMAC(AES(key.material))
        cmac.update(counter.to_bytes(2) + b"X\0" + nonce[:12])
        derived += cmac.finalize()
    return AESGCM(derived)
