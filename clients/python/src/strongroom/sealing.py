"""Secrets that are sealed to a recipient: HPKE (RFC 9180), base mode, with HKDF-SHA256 and AES-256-GCM.

Sealing protects against a hop that reads the traffic, such as a proxy that ends TLS. It does not protect against one
that changes it, because that one can put its own key in the place of the recipient's.
"""

import hashlib
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Self

from .models import ImportParameters
from .problems import ConfigurationError, UnexpectedAnswer

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey, MLKEM1024PrivateKey
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
    from cryptography.hazmat.primitives.hpke import MLKEM768X25519PrivateKey, Suite

    PrivateKey = X25519PrivateKey | MLKEM768PrivateKey | MLKEM1024PrivateKey | MLKEM768X25519PrivateKey

LABEL = b"strongroom sealed v1"
KEMS = {f"{kem.replace('_', '')}PrivateKey": kem for kem in ["MLKEM768", "MLKEM1024", "MLKEM768_X25519"]}
"""By the name of the class of the key: not every release of `cryptography` has these classes."""


@dataclass(frozen=True, slots=True)
class SealedAnswer:
    """What the cluster answers when the request names a recipient. Random bytes have no key."""

    sealed: bytes
    key: str = ""
    version: int = 0
    ciphertext: bytes = b""
    wrapped_private_key: bytes = b""
    public_key: bytes = b""
    compromised: bool = False


@dataclass(frozen=True, slots=True)
class Sealed:
    """A secret that only the recipient can read."""

    sealed: bytes
    """The encapsulated key and the ciphertext of HPKE."""
    info: bytes = field(repr=False)
    """The `info` of HPKE, which binds it to its request. The recipient needs it, and it is not secret."""
    key: str
    """The key that was used. Empty for random bytes."""
    version: int
    ciphertext: bytes
    """Of a data key or a pair, what `decrypt` opens; of an encapsulation, what `decapsulate` takes. Else empty."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    public_key: bytes = b""
    """Of a pair only: its SubjectPublicKeyInfo in DER."""
    compromised: bool = False
    """The key or the version is compromised: do not trust the result."""

    @classmethod
    def of(cls, answer: SealedAnswer, request_id: str, aad: bytes) -> Self:
        """With the `info` that the cluster used."""
        parts = [
            LABEL,
            request_id.encode(),
            answer.key.encode(),
            str(answer.version).encode(),
            hashlib.sha256(aad).digest(),
        ]
        info = b"".join(len(part).to_bytes(8) + part for part in parts)
        ciphertext = answer.ciphertext or answer.wrapped_private_key
        return cls(
            answer.sealed, info, answer.key, answer.version, ciphertext, None, answer.public_key, answer.compromised
        )

    def open(self, private_key: "PrivateKey") -> bytes:  # noqa: UP037 - `inspect.signature` would evaluate it
        """The secret itself. Needs `cryptography`, which the extra `sealed` installs."""
        suite = _suite(KEMS.get(type(private_key).__name__, "X25519"))
        from cryptography.exceptions import InvalidTag  # noqa: PLC0415

        try:
            return suite.decrypt(self.sealed, private_key, self.info)
        except InvalidTag:
            raise UnexpectedAnswer("the response is not sealed to this key and this request") from None


def seal(parameters: ImportParameters, material: bytes) -> bytes:
    """Key material for `keys.import_sealed`, by the scheme `hpke-x25519`. Needs `cryptography`, and no cluster."""
    if parameters.scheme != "hpke-x25519":
        raise ValueError(f"the import scheme must be hpke-x25519, not {parameters.scheme}")
    suite = _suite("X25519")
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PublicKey  # noqa: PLC0415

    return suite.encrypt(material, X25519PublicKey.from_public_bytes(parameters.public_key), parameters.info)


def _suite(kem: str) -> Suite:
    try:
        from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite  # noqa: PLC0415
    except ImportError:
        raise ConfigurationError(
            "key import and sealed responses need `cryptography` 47 or later: "
            "install this client with its extra `sealed`"
        ) from None
    return Suite(getattr(KEM, kem), KDF.HKDF_SHA256, AEAD.AES_256_GCM)
