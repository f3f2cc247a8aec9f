"""Secrets that are sealed to a recipient: HPKE (RFC 9180), base mode, with X25519, HKDF-SHA256 and AES-256-GCM.

Sealing protects against a hop that reads the traffic, such as a proxy that ends TLS. It does not protect against one
that changes it, because that one can put its own key in the place of the recipient's.
"""

import hashlib
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Self

from .problems import ConfigurationError, UnexpectedAnswer

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

LABEL = b"strongroom sealed v1"


@dataclass(frozen=True, slots=True)
class SealedAnswer:
    """What the cluster answers when the request names a recipient. Random bytes have no key."""

    sealed: bytes
    key: str = ""
    version: int = 0
    ciphertext: bytes = b""


@dataclass(frozen=True, slots=True)
class Sealed:
    """A plaintext, a data key or random bytes that only the recipient can read."""

    sealed: bytes
    """The encapsulated key (32 bytes) and the ciphertext of HPKE."""
    info: bytes = field(repr=False)
    """The `info` of HPKE, which binds it to its request. The recipient needs it, and it is not secret."""
    key: str
    """The key that decrypted, or that wraps the data key. Empty for random bytes."""
    version: int
    ciphertext: bytes
    """Of a data key only: keep it beside the data. `decrypt` opens it."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""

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
        return cls(answer.sealed, info, answer.key, answer.version, answer.ciphertext)

    def open(self, private_key: "X25519PrivateKey") -> bytes:
        """The secret itself. Needs `cryptography`: `pip install strongroom[sealed]`."""
        try:
            from cryptography.exceptions import InvalidTag  # noqa: PLC0415
            from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite  # noqa: PLC0415
        except ImportError:
            raise ConfigurationError("to open sealed answers, install strongroom[sealed]") from None
        try:
            suite = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_256_GCM)
            return suite.decrypt(self.sealed, private_key, self.info)
        except InvalidTag:
            raise UnexpectedAnswer("the answer is not sealed to this key and this request") from None
