"""Signatures, MACs and hashes."""

import base64
import hashlib
import hmac
from dataclasses import replace
from typing import Any, get_args

from btclib_libsecp256k1 import dsa as libsecp256k1
from Crypto.Hash import SHA512
from Crypto.Signature import eddsa
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature
from strongroom import Sign, Verify, VerifyMac
from strongroom.models import Algorithm, Encoding, HashAlgorithm, Scheme

from pairs import Pair, load, url_safe
from trial import MESSAGE, Key, Trial, done

HASHES: dict[str, hashes.HashAlgorithm] = {
    "sha1": hashes.SHA1(),  # noqa: S303
    "sha256": hashes.SHA256(),
    "sha384": hashes.SHA384(),
    "sha512": hashes.SHA512(),
}
SCHEMES = {"rsa": ("rsa-pss", "rsa-pkcs1"), "ecdsa": ("ecdsa",), "ed25519": ("ed25519",), "ml": ("ml-dsa",)}
"""How the schemes of a family begin."""


def signatures(trial: Trial, key: Key) -> None:
    """Each side accepts what the other one signed, and the cluster refuses it for another message."""
    pair, items = load(key.algorithm, key.material), _items(key.algorithm)
    for item, made in zip(items, done(trial.client.sign_batch(key.name, items)), strict=True):
        trial.same(f"signature of {key.name} for {item}", _is_valid(pair, item, made.signature), True)
        trial.schemes.add(made.scheme)
    theirs = [Verify(_sign(pair, it), it.message, it.digest, it.scheme, it.encoding, it.context) for it in items]
    others = [replace(it, digest=it.digest[::-1]) if it.digest else replace(it, message=b"other") for it in theirs]
    for asked, is_valid in [(theirs, True), (others, False)]:
        for one, result in zip(asked, trial.client.verify_batch(key.name, asked), strict=True):
            what = f"{key.name} verifies {one.scheme}, {one.encoding}, {one.context!r}, digest {one.digest!r}"
            trial.same(what, (result.valid, result.problem), (is_valid, None))


def low_s(trial: Trial, key: Key) -> None:
    """ECDSA signatures have a low S, as libsecp256k1 requires. The cluster still verifies a high S."""
    pair = load(key.algorithm, key.material)
    order = pair.private.curve.group_order
    for made in done(trial.client.sign_batch(key.name, [Sign(MESSAGE)] * 32)):
        r, s = decode_dss_signature(made.signature)
        trial.same(f"S of {key.name} is low", s <= order // 2, True)
        high = encode_dss_signature(r, order - s)
        if key.algorithm == "ecdsa-secp256k1":
            digest = hashlib.sha256(MESSAGE).digest()
            verdicts = [libsecp256k1.verify(digest, pair.raw, signature) for signature in (made.signature, high)]
            trial.same("libsecp256k1 on low and high S", verdicts, [True, False])
    trial.same(f"{key.name} verifies a high S", trial.client.verify(key.name, MESSAGE, signature=high).valid, True)


def macs(trial: Trial, key: Key) -> None:
    """HMAC of nothing, and of several blocks."""
    messages = [b"", MESSAGE]
    theirs = [hmac.digest(key.material, message, key.algorithm.removeprefix("hmac-")) for message in messages]
    trial.same(f"MACs of {key.name}", [it.mac for it in done(trial.client.mac_batch(key.name, messages))], theirs)
    items = [VerifyMac(mac, MESSAGE) for mac in [theirs[1], theirs[0], theirs[1][:-1]]]
    results = trial.client.verify_mac_batch(key.name, items)
    trial.same(
        f"{key.name} verifies", [(it.valid, it.problem) for it in results], [(it, None) for it in [True, False, False]]
    )


def digests(trial: Trial) -> None:
    """Every hash function."""
    for algorithm in get_args(HashAlgorithm):
        theirs = hashlib.new(algorithm.replace("sha-", "sha").replace("-", "_"), MESSAGE).digest()
        trial.same(algorithm, trial.client.hash(MESSAGE, algorithm=algorithm), theirs)


def _items(algorithm: Algorithm) -> list[Sign]:
    """Every way to sign the message."""
    family, items = algorithm.partition("-")[0], []
    encodings: list[Encoding] = ["der", "raw", "jws"] if family == "ecdsa" else ["raw", "jws"]
    for scheme in [scheme for scheme in get_args(Scheme) if scheme.startswith(SCHEMES[family])]:
        name = "sha512" if scheme == "ed25519ph" else scheme.rpartition("-")[2]
        for context in [b"", b"c" * 255] if scheme in ("ed25519ph", "ml-dsa") else [b""]:
            for encoding in encodings:
                items.append(Sign(MESSAGE, None, scheme, encoding, context))
                if name in HASHES:
                    items.append(Sign(None, hashlib.new(name, MESSAGE).digest(), scheme, encoding, context))
    return items


def _arguments(item: Sign) -> tuple[Any, ...]:
    """What `sign` and `verify` of `cryptography` take after the message."""
    if item.scheme == "ed25519":
        return ()
    if item.scheme == "ml-dsa":
        return (item.context or None,)
    kind, _, name = str(item.scheme).rpartition("-")
    function = HASHES[name]
    if kind == "ecdsa":
        return (ec.ECDSA(function),)
    pss = padding.PSS(padding.MGF1(function), function.digest_size)
    return (pss if kind == "rsa-pss" else padding.PKCS1v15(), function)


def _prehashed(pair: Pair, item: Sign) -> eddsa.EdDSASigScheme:
    return eddsa.new(eddsa.import_private_key(pair.seed), "rfc8032", item.context)


def _width(pair: Pair, item: Sign) -> int | None:
    """Of r and of s, where they stand side by side."""
    is_packed = str(item.scheme).startswith("ecdsa") and item.encoding != "der"
    return (pair.private.curve.key_size + 7) // 8 if is_packed else None


def _sign(pair: Pair, item: Sign) -> bytes:
    if item.scheme == "ed25519ph":
        signature = _prehashed(pair, item).sign(SHA512.new(MESSAGE))
    else:
        signature = pair.private.sign(MESSAGE, *_arguments(item))
    if width := _width(pair, item):
        signature = b"".join(number.to_bytes(width) for number in decode_dss_signature(signature))
    return url_safe(signature) if item.encoding == "jws" else signature


def _is_valid(pair: Pair, item: Sign, written: bytes) -> bool:
    signature = base64.urlsafe_b64decode(written + b"==") if item.encoding == "jws" else written
    if item.encoding == "jws" and url_safe(signature) != written:
        return False
    if width := _width(pair, item):
        if len(signature) != 2 * width:
            return False
        signature = encode_dss_signature(int.from_bytes(signature[:width]), int.from_bytes(signature[width:]))
    try:
        if item.scheme == "ed25519ph":
            _prehashed(pair, item).verify(SHA512.new(MESSAGE), signature)
        else:
            pair.private.public_key().verify(signature, MESSAGE, *_arguments(item))
    except InvalidSignature, ValueError:
        return False
    return True
