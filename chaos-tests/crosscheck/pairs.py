"""Key pairs as other implementations make and read them."""

import base64
import os
from dataclasses import dataclass
from typing import Any

from Crypto.PublicKey import MLKEM, Hybrid
from Crypto.Util.asn1 import DerBitString, DerObjectId, DerOctetString, DerSequence
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, mldsa, rsa, x25519
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_der_private_key,
)
from strongroom.models import Algorithm

CURVES: dict[str, ec.EllipticCurve] = {
    "p256": ec.SECP256R1(),
    "p384": ec.SECP384R1(),
    "p521": ec.SECP521R1(),
    "secp256k1": ec.SECP256K1(),
}
CLASSES: dict[Algorithm, Any] = {
    "ed25519": ed25519.Ed25519PrivateKey,
    "x25519": x25519.X25519PrivateKey,
    "ml-dsa-44": mldsa.MLDSA44PrivateKey,
    "ml-dsa-65": mldsa.MLDSA65PrivateKey,
    "ml-dsa-87": mldsa.MLDSA87PrivateKey,
}
ML_KEM: dict[Algorithm, MLKEM.ParamSet] = {
    "ml-kem-512": MLKEM.ML_KEM_512,
    "ml-kem-768": MLKEM.ML_KEM_768,
    "ml-kem-1024": MLKEM.ML_KEM_1024,
}
SEEDS: set[Algorithm] = {*CLASSES, *ML_KEM, "x-wing"}
"""The algorithms whose private key has a raw form."""
X_WING = DerSequence([DerObjectId("1.3.6.1.4.1.62253.25722").encode()]).encode()
"""No library here has X-Wing in DER. This is its AlgorithmIdentifier in draft-connolly-cfrg-xwing-kem."""


@dataclass(frozen=True)
class Pair:
    """A private key, and its forms."""

    private: Any
    """Of PyCryptodome for a KEM, else of `cryptography`."""
    spki: bytes
    raw: bytes
    seed: bytes = b""


def is_pair(algorithm: Algorithm) -> bool:
    """Whether its keys have a public half."""
    return not algorithm.startswith(("aes", "chacha20", "hmac", "opaque"))


def generate(algorithm: Algorithm) -> bytes:
    """A new private key in PKCS#8."""
    if algorithm == "x-wing":
        return bytes(DerSequence([0, X_WING, DerOctetString(os.urandom(32)).encode()]).encode())
    if algorithm in ML_KEM:
        return MLKEM.generate(param_set=ML_KEM[algorithm]).export_key()
    family, _, size = algorithm.partition("-")
    if algorithm in CLASSES:
        private = CLASSES[algorithm].generate()
    elif family == "rsa":
        private = rsa.generate_private_key(65537, int(size))
    else:
        private = ec.generate_private_key(CURVES[size])
    return bytes(private.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption()))


def load(algorithm: Algorithm, pkcs8: bytes) -> Pair:
    """Reads a private key, which must be of this algorithm."""
    if algorithm == "x-wing":
        parts: Any = DerSequence().decode(pkcs8, nr_elements=3)
        seed = DerOctetString().decode(parts[2]).payload
        # PyCryptodome has its KEMs for HPKE, and does not publish their steps. Its version is pinned.
        hybrid = Hybrid.construct(param_set=Hybrid.ParamSet.MLKEM768_X25519, sk=seed)
        return Pair(hybrid, DerSequence([parts[1], DerBitString(hybrid.pk).encode()]).encode(), hybrid.pk, seed)
    if algorithm in ML_KEM:
        kem = MLKEM.import_key(pkcs8)
        _expect(algorithm, kem.param_set == ML_KEM[algorithm])
        return Pair(kem, kem.public_key().export_key(), kem.ek, kem.seed)
    # To test the primes of RSA takes longer than all that is done with them here.
    private: Any = load_der_private_key(pkcs8, None, unsafe_skip_rsa_key_validation=True)
    public, size = private.public_key(), algorithm.partition("-")[2]
    spki = public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    if algorithm in CLASSES:
        _expect(algorithm, isinstance(private, CLASSES[algorithm]))
        return Pair(private, spki, public.public_bytes_raw(), private.private_bytes_raw())
    if algorithm.startswith("rsa"):
        _expect(algorithm, private.key_size == int(size))
        return Pair(private, spki, public.public_bytes(Encoding.DER, PublicFormat.PKCS1))
    _expect(algorithm, private.curve.name == CURVES[size].name)
    return Pair(private, spki, public.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint))


def url_safe(data: bytes) -> bytes:
    """Base64 as JOSE writes it."""
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def _expect(algorithm: Algorithm, is_so: bool) -> None:
    if not is_so:
        raise AssertionError(f"the private key is not of {algorithm}")
