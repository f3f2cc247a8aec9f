"""Computes the published test vectors from docs/reference/file-format.md alone, and gives them to the Python readers.

With `--write`, it first replaces the published file. Released vectors must not change.
"""

import hashlib
import io
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

from Crypto.Cipher import AES
from Crypto.Hash import HMAC, SHA256
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from strongroom._envelope_format import prefix_of, seal, unseal, wrapped_key
from strongroom.problems import CryptographicFailure

REFERENCE = Path(__file__).parents[2] / "docs/reference"
PUBLISHED = REFERENCE / "envelope-vectors.json"
CHUNK = 65536
KEY = bytes(range(32))
NONCE = bytes(range(0x40, 0x4C))
SALT = bytes(range(0x50, 0x60))
WRAPPED = b"wrapped"
# Longer than 255 bytes, so that its length needs two.
REWRAPPED = bytes(range(256)) + b"again"
DATA_KEYS = {WRAPPED: KEY, REWRAPPED: KEY, b"other": KEY[::-1], b"short": KEY[:16]}
TEXT = b"order 17"

Vector = dict[str, Any]


def _gcm(key: bytes, nonce: bytes, plaintext: bytes, aad: bytes = b"") -> bytes:
    cipher = AES.new(key, AES.MODE_GCM, nonce=nonce)
    cipher.update(aad)
    return b"".join(cipher.encrypt_and_digest(plaintext))


def _flip(data: bytes, position: int) -> bytes:
    changed = bytearray(data)
    changed[position] ^= 1
    return bytes(changed)


def _envelopes() -> Iterator[Vector]:
    def seal(plaintext: bytes, aad: bytes = b"", wrapped: bytes = WRAPPED, key: bytes = KEY) -> bytes:
        return len(wrapped).to_bytes(2) + wrapped + NONCE + _gcm(key, NONCE, plaintext, aad)

    def vector(name: str, envelope: bytes, plaintext: bytes | None = None, aad: bytes = b"") -> Vector:
        expected = None if plaintext is None else plaintext.hex()
        return {"name": name, "envelope": envelope.hex(), "local_aad": aad.hex(), "plaintext": expected}

    yield vector("short plaintext", seal(TEXT), TEXT)
    yield vector("empty plaintext", seal(b""), b"")
    yield vector("several blocks with local_aad", seal(TEXT * 5, b"row 1"), TEXT * 5, b"row 1")
    yield vector("rewrapped data key", seal(TEXT, wrapped=REWRAPPED), TEXT)
    yield vector("wrong local_aad", seal(TEXT, b"row 1"), aad=b"row 2")
    yield vector("missing local_aad", seal(TEXT, b"row 1"))
    yield vector("wrong data key", seal(TEXT, wrapped=b"other"))
    yield vector("128-bit data key", seal(TEXT, wrapped=b"short", key=KEY[:16]))
    yield vector("empty wrapped key", seal(TEXT, wrapped=b""))
    for part, position in {"length": 0, "wrapped key": 2, "nonce": 9, "ciphertext": -17, "tag": -1}.items():
        yield vector(f"modified {part}", _flip(seal(TEXT), position))
    for length in (0, 1, 5, 15, 21, 33):
        yield vector(f"truncated at byte {length}", seal(b"")[:length])
    yield vector("appended byte", seal(TEXT) + b"\0")


def _files() -> Iterator[Vector]:
    def header(number: int, wrapped: bytes) -> bytes:
        return b"SRSTREAM" + bytes([number]) + len(wrapped).to_bytes(4) + wrapped + SALT

    head = header(1, WRAPPED)
    digest = hashlib.sha256(head).digest()
    extracted = HMAC.new(SALT, KEY, SHA256).digest()
    key = HMAC.new(extracted, b"strongroom.stream.v1\0" + digest + b"\1", SHA256).digest()

    def chunk(number: int, plaintext: bytes, *, last: bool) -> bytes:
        return _gcm(key, number.to_bytes(11) + bytes([last]), plaintext)

    def full_chunk(number: int, *, last: bool) -> tuple[bytes, bytes]:
        # The key stream encrypts to zeros, which keeps the vectors small.
        plaintext = chunk(number, bytes(CHUNK), last=last)[:CHUNK]
        return plaintext, chunk(number, plaintext, last=last)

    def vector(name: str, parts: list[bytes], plaintext: bytes | None = None) -> Vector:
        file: list[str | int] = []
        for part in parts:
            file += [CHUNK, part[CHUNK:].hex()] if part.startswith(bytes(CHUNK)) else [part.hex()]
        expected = None if plaintext is None else hashlib.sha256(plaintext).hexdigest()
        return {"name": name, "file": file, "plaintext_sha256": expected}

    short = chunk(0, TEXT, last=True)
    only_text, only = full_chunk(0, last=True)
    first_text, first = full_chunk(0, last=False)
    second_text, second = full_chunk(1, last=False)
    third = chunk(2, TEXT, last=True)
    yield vector("short plaintext", [head, short], TEXT) | {"chunk_key": key.hex()}
    yield vector("empty plaintext", [head, chunk(0, b"", last=True)], b"")
    yield vector("exactly one chunk", [head, only], only_text)
    yield vector("three chunks", [head, first, second, third], first_text + second_text + TEXT)
    yield vector("format 2", [header(2, REWRAPPED) + digest, short], TEXT)
    yield vector("format 2 with a modified hash", [header(2, WRAPPED) + _flip(digest, 0), short])
    yield vector("format 2 with the wrong data key", [header(2, b"other") + digest, short])
    yield vector("format 1 with a rewrapped data key", [header(1, REWRAPPED), short])
    yield vector("unknown format", [header(3, WRAPPED) + digest, short])
    yield vector("modified magic", [_flip(header(2, WRAPPED), 0) + digest, short])
    for part, position in {"length": 10, "wrapped key": 13, "salt": 20, "ciphertext": -17, "tag": -1}.items():
        yield vector(f"modified {part}", [_flip(head + short, position)])
    yield vector("truncated header", [head[:-1]])
    yield vector("no chunk", [head])
    yield vector("truncated tag", [head, short[:-1]])
    yield vector("missing last chunk", [head, first, second])
    yield vector("missing middle chunk", [head, first, third])
    yield vector("reordered chunks", [head, second, first, third])
    yield vector("repeated chunk", [head, first, first, third])
    yield vector("empty chunk after a full one", [head, first, chunk(1, b"", last=True)])
    yield vector("byte after the last chunk", [head, only, b"\0"])


def _check_client(vector: Vector) -> None:
    envelope = bytes.fromhex(vector["envelope"])
    aad = bytes.fromhex(vector["local_aad"])
    try:
        wrapped = wrapped_key(envelope)
        # The client rejects a data key of another size when it arrives, which its own tests check.
        keys = {name: key for name, key in DATA_KEYS.items() if len(key) == len(KEY)}
        plaintext = unseal(AESGCM(keys[wrapped]), envelope, wrapped, aad)
    except CryptographicFailure, KeyError:
        _expect(vector, "plaintext", None)
    else:
        _expect(vector, "plaintext", plaintext.hex())
        with patch("strongroom._envelope_format.urandom", return_value=NONCE):
            _expect(vector, "envelope", seal(AESGCM(KEY), prefix_of(wrapped), plaintext, aad).hex())


def _check_documented_reader(vectors: list[Vector]) -> None:
    reader: dict[str, Any] = {"__name__": "read"}
    page = (REFERENCE / "file-format.md").read_text()
    exec(page.split("```python\n")[1].split("```")[0], reader)  # noqa: S102 - the manual's own program
    reader["decrypt_data_key"] = lambda wrapped, _aad: DATA_KEYS[wrapped]
    for vector in vectors:
        file = b"".join(bytes(part) if isinstance(part, int) else bytes.fromhex(part) for part in vector["file"])
        try:
            digest = hashlib.sha256(b"".join(reader["decrypt"](io.BytesIO(file)))).hexdigest()
        except InvalidTag, KeyError, ValueError:
            digest = None
        _expect(vector, "plaintext_sha256", digest)


def _expect(vector: Vector, field: str, found: str | None) -> None:
    if vector[field] != found:
        sys.exit(f"{vector['name']}: {field} must be {vector[field]}, not {found}")


def _main() -> None:
    vectors: dict[str, Any] = {
        "data_keys": {wrapped.hex(): key.hex() for wrapped, key in DATA_KEYS.items()},
        "envelopes": list(_envelopes()),
        "files": list(_files()),
    }
    if sys.argv[1:] == ["--write"]:
        PUBLISHED.write_text(json.dumps(vectors, indent=2) + "\n")
    if json.loads(PUBLISHED.read_text()) != vectors:
        sys.exit(f"{PUBLISHED} differs from the computed vectors")
    for vector in vectors["envelopes"]:
        _check_client(vector)
    _check_documented_reader(vectors["files"])


if __name__ == "__main__":
    _main()
