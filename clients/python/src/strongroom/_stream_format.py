"""The bytes of an encrypted file, as docs/reference/file-format.md in the repository specifies them."""

import hashlib
import os

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM
lazy from cryptography.hazmat.primitives.hashes import SHA256
lazy from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from ._envelope_format import FILE_MAGIC, KEY_BYTES, TAG_BYTES, invalid

START_BYTES, SALT_BYTES, HASH_BYTES = 13, 16, 32
WRAPPED_MAX = 65536
CHUNK_BYTES = 65536
SEALED_BYTES = CHUNK_BYTES + TAG_BYTES
CHUNKS_MAX = 2**32
DAMAGED = "the encrypted file is truncated or was modified"


def new_header(wrapped: bytes) -> bytes:
    """A header of format 1, with a new salt."""
    return FILE_MAGIC + b"\x01" + len(wrapped).to_bytes(4) + wrapped + os.urandom(SALT_BYTES)


def header_size(start: bytes) -> int:
    """The size of the header that has these first `START_BYTES` bytes."""
    if len(start) < START_BYTES or not start.startswith(FILE_MAGIC):
        raise invalid("the data is truncated or is not an encrypted file")
    if start[8] not in (1, 2):
        raise invalid(f"the encrypted file has format {start[8]}, but this client reads only formats 1 and 2")
    if not 1 <= (length := _wrapped_size(start)) <= WRAPPED_MAX:
        raise invalid(f"the file's encrypted data key must have 1 to {WRAPPED_MAX} bytes, but has {length}")
    return START_BYTES + length + SALT_BYTES + (0 if start[8] == 1 else HASH_BYTES)


def wrapped_key_of(header: bytes) -> bytes:
    """The wrapped data key in a complete header."""
    return header[START_BYTES : START_BYTES + _wrapped_size(header)]


def _wrapped_size(header: bytes) -> int:
    return int.from_bytes(header[9:START_BYTES])


class ChunkCipher:
    """Encrypts and decrypts the chunks of one file."""

    def __init__(self, data_key: bytes, header: bytes) -> None:
        salt = header[START_BYTES + _wrapped_size(header) :][:SALT_BYTES]
        digest = hashlib.sha256(header).digest() if header[8] == 1 else header[-HASH_BYTES:]
        self._cipher = AESGCM(HKDF(SHA256(), KEY_BYTES, salt, b"strongroom.stream.v1\0" + digest).derive(data_key))

    def encrypt(self, number: int, plaintext: bytearray | memoryview, *, is_last: bool) -> bytes:
        """The sealed chunk. Each number must be used once."""
        if number >= CHUNKS_MAX:
            raise ValueError(f"an encrypted file must have at most {CHUNKS_MAX * CHUNK_BYTES} bytes")
        return self._cipher.encrypt((number << 8 | is_last).to_bytes(12), plaintext, None)

    def decrypt(self, number: int, sealed: bytes, *, is_last: bool) -> bytes | None:
        """The plaintext, or `None` if this is not that chunk."""
        if number >= CHUNKS_MAX or (number > 0 and len(sealed) <= TAG_BYTES):
            return None
        if not is_last and len(sealed) != SEALED_BYTES:
            return None
        try:
            return self._cipher.decrypt((number << 8 | is_last).to_bytes(12), sealed, None)
        except InvalidTag:
            return None
