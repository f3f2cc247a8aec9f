"""The bytes of an envelope: length of the wrapped key (2, big-endian), wrapped key, nonce (12), AES-256-GCM output."""

from os import urandom

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .problems import ConfigurationError, CryptographicFailure

LENGTH_BYTES, KEY_BYTES, NONCE_BYTES, TAG_BYTES = 2, 32, 12, 16
BODY_MIN = NONCE_BYTES + TAG_BYTES
PLAINTEXT_MAX = 2**31 - 1 - TAG_BYTES
"""What `cryptography` handles in one call."""
MODIFIED = "the envelope was modified, or was encrypted with another `local_aad`"
FILE_MAGIC = b"SRSTREAM"
HEADER_BYTES = 22
"""A wrapped key starts with the format 1, a cipher suite (1 byte), the key's id (16) and its version (4)."""


def require_cryptography() -> None:
    """Fail before the first request if the optional package is missing."""
    try:
        from cryptography.hazmat.primitives.ciphers import aead  # noqa: F401, PLC0415
    except ImportError:
        raise ConfigurationError("envelopes need `cryptography`: install this client with its extra `sealed`") from None


def seal(cipher: AESGCM, prefix: bytes, plaintext: bytes, aad: bytes) -> bytes:
    """A whole envelope. The nonce is random, because a counter would repeat in a copy of the process."""
    nonce = urandom(NONCE_BYTES)
    return prefix + nonce + cipher.encrypt(nonce, plaintext, aad)


def unseal(cipher: AESGCM, envelope: bytes, wrapped: bytes, aad: bytes) -> bytes:
    """The plaintext of an envelope, for which `wrapped_key` returned `wrapped`."""
    start = LENGTH_BYTES + len(wrapped)
    end = start + NONCE_BYTES
    try:
        return cipher.decrypt(envelope[start:end], memoryview(envelope)[end:], aad)
    except InvalidTag:
        raise invalid(MODIFIED) from None


def wrapped_key(envelope: bytes) -> bytes:
    """The envelope's wrapped data key."""
    if envelope.startswith(FILE_MAGIC):
        raise invalid("the data is an encrypted file, not an envelope: use `reader` to decrypt it")
    end = LENGTH_BYTES + int.from_bytes(envelope[:LENGTH_BYTES])
    if end == LENGTH_BYTES or not 0 <= len(envelope) - end - BODY_MIN <= PLAINTEXT_MAX:
        raise invalid("the data is truncated or is not an envelope")
    return envelope[LENGTH_BYTES:end]


def prefix_of(wrapped: bytes) -> bytes:
    """The part of an envelope before its nonce."""
    return len(wrapped).to_bytes(LENGTH_BYTES) + wrapped


def with_wrapped_key(envelope: bytes, old: bytes, new: bytes) -> bytes:
    """The envelope with another wrapped form of its data key."""
    return prefix_of(new) + memoryview(envelope)[LENGTH_BYTES + len(old) :]


def header_of(wrapped: bytes) -> bytes | None:
    """The header, which identifies the key and version. A ciphertext of an RSA key has none."""
    return wrapped[:HEADER_BYTES] if len(wrapped) >= HEADER_BYTES + TAG_BYTES and wrapped[0] == 1 else None


def key_id_of(wrapped: bytes) -> str | None:
    """The key in the header, as `id:` and its id."""
    header = header_of(wrapped)
    return None if header is None else f"id:{header[2:18].hex()}"


def invalid(detail: str) -> CryptographicFailure:
    """The error that the cluster returns for a damaged wrapped key, so that callers handle one class."""
    return CryptographicFailure({"code": CryptographicFailure.code, "detail": detail})
