"""The bytes of an envelope: length of the wrapped key (2, big-endian), wrapped key, nonce (12), AES-256-GCM output."""

import os

from .problems import ConfigurationError, CryptographicFailure

LENGTH_BYTES, KEY_BYTES, NONCE_BYTES, TAG_BYTES = 2, 32, 12, 16
PLAINTEXT_MAX = 2**31 - 1 - TAG_BYTES
"""What `cryptography` handles in one call."""


class EnvelopeCipher:
    """The local half of envelope encryption."""

    def __init__(self) -> None:
        try:
            from cryptography.exceptions import InvalidTag  # noqa: PLC0415
            from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415
        except ImportError:
            raise ConfigurationError("envelope encryption needs the package `cryptography`: install it") from None
        self._aead, self._invalid_tag = AESGCM, InvalidTag

    def encrypt(self, key: bytes, wrapped: bytes, plaintext: bytes, aad: bytes) -> bytes:
        """A whole envelope. The nonce is random, because a counter would repeat in a copy of the process."""
        nonce = os.urandom(NONCE_BYTES)
        return join(wrapped, nonce, self._aead(key).encrypt(nonce, plaintext, aad))

    def decrypt(self, key: bytes, body: memoryview, aad: bytes) -> bytes:
        """The plaintext of the body that `split` returned."""
        if len(key) != KEY_BYTES:
            raise invalid("the envelope does not contain a 256-bit data key")
        try:
            return self._aead(key).decrypt(body[:NONCE_BYTES], body[NONCE_BYTES:], aad)
        except self._invalid_tag:
            raise invalid("the envelope was modified, or was encrypted with another `local_aad`") from None


def join(wrapped: bytes, *body: bytes | memoryview) -> bytes:
    """The envelope with this wrapped data key and this body."""
    return b"".join([len(wrapped).to_bytes(LENGTH_BYTES), wrapped, *body])


def split(envelope: bytes) -> tuple[bytes, memoryview]:
    """The wrapped data key, and the body that follows it."""
    end = LENGTH_BYTES + int.from_bytes(envelope[:LENGTH_BYTES])
    if end == LENGTH_BYTES or not 0 <= len(envelope) - end - NONCE_BYTES - TAG_BYTES <= PLAINTEXT_MAX:
        raise invalid("the data is truncated or is not an envelope")
    return envelope[LENGTH_BYTES:end], memoryview(envelope)[end:]


def invalid(detail: str) -> CryptographicFailure:
    """The error that the cluster returns for a damaged wrapped key, so that callers handle one class."""
    return CryptographicFailure({"code": CryptographicFailure.code, "detail": detail})
