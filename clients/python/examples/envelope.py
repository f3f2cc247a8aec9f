"""Envelope encryption: a large file is encrypted here, under a data key that only the cluster can open.

Needs the package `cryptography`.
"""

from contextlib import suppress
from pathlib import Path

from strongroom import Client
from strongroom.problems import AlreadyExists

with Client() as client:
    with suppress(AlreadyExists):
        client.keys.create("files")
    plain, sealed = Path("report.txt"), Path("report.sealed")
    plain.write_text("profits " * 100_000)
    envelope = client.envelope("files")
    # With the name as `aad`, one encrypted file cannot be swapped for another.
    sealed.write_bytes(envelope.encrypt(plain.read_bytes(), aad=sealed.name.encode()))
    assert envelope.decrypt(sealed.read_bytes(), aad=sealed.name.encode()) == plain.read_bytes()
    print(sealed, "has", sealed.stat().st_size, "bytes and opens again")
