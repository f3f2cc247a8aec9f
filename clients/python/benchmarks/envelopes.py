"""Measures envelopes and encrypted files, as ratios of CPU times within one run.

Run it with the `strongroom` binary in `STRONGROOM_BIN`, and `age` on the `PATH`. It fails if a target is missed.
"""

import asyncio
import os
import resource
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from support import Node, cpu_seconds, print_figure, running_node

from strongroom import CacheLimits, Client, EnvelopeItem

LIMITS = CacheLimits(max_age=timedelta(hours=1), max_uses=1_000_000)
CALLS, ROUNDS = 2000, 40
MIB = 1024 * 1024
FILE_MIB = int(os.environ.get("FILE_MIB", "500"))
CUSTOMERS = 1000


def compare(name: str, seconds: float, baseline_name: str, baseline: float, target: float | None = None) -> bool:
    """Print a time and its ratio to a baseline, and return whether that meets its target."""
    print_figure(f"{name}_us", f"{seconds * 1e6:.2f}")
    print_figure(f"{name}_{baseline_name}_ratio", f"{seconds / baseline:.2f}")
    return target is None or seconds <= target * baseline


def cached_envelopes(node: Node, client: Client) -> list[bool]:
    """The baseline encrypts and decrypts 64 bytes with a prepared `AESGCM` and a nonce from `os.urandom`."""
    cipher, plaintext = AESGCM(os.urandom(32)), bytes(64)
    envelopes, one_key = client.envelopes(cache=LIMITS), client.envelope("bench", cache=LIMITS)
    async_client = node.async_client()
    async_envelopes = async_client.envelopes(cache=LIMITS)

    def bare() -> None:
        for _ in range(CALLS):
            nonce = os.urandom(12)
            cipher.decrypt(nonce, cipher.encrypt(nonce, plaintext, b"row"), b"row")

    def blocking() -> None:
        for _ in range(CALLS):
            stored = envelopes.encrypt("bench", plaintext, aad=b"cards", local_aad=b"row")
            envelopes.decrypt("bench", stored, aad=b"cards", local_aad=b"row")

    def for_one_key() -> None:
        for _ in range(CALLS):
            one_key.decrypt(one_key.encrypt(plaintext, aad=b"cards", local_aad=b"row"), aad=b"cards", local_aad=b"row")

    async def awaited() -> None:
        for _ in range(CALLS):
            stored = await async_envelopes.encrypt("bench", plaintext, aad=b"cards", local_aad=b"row")
            await async_envelopes.decrypt("bench", stored, aad=b"cards", local_aad=b"row")

    with asyncio.Runner() as runner:
        times = cpu_seconds([bare, blocking, for_one_key, lambda: runner.run(awaited())], rounds=ROUNDS)
        runner.run(async_client.aclose())
    names = ["envelopes", "envelope", "async_envelopes"]
    return [
        compare(f"{name}_cached_round_trip", seconds / CALLS, "to_aesgcm", times[0] / CALLS, 2)
        for name, seconds in zip(names, times[1:], strict=True)
    ]


def pages(client: Client) -> None:
    """The time for each item of a page, compared with that of a page a tenth as long. Each item has its own key."""
    for number in range(CUSTOMERS):
        client.keys.create(f"bench-{number}")
    plain = [EnvelopeItem(f"bench-{number}", bytes(64), b"cards", b"row") for number in range(CUSTOMERS)]
    cold, warm = client.envelopes(), client.envelopes(cache=LIMITS)
    sealed = []
    for item, stored in zip(plain, cold.encrypt_many(plain), strict=True):
        assert isinstance(stored, bytes), stored
        sealed.append(EnvelopeItem(item.key, stored, item.aad, item.local_aad))
    for name, call, items in [
        ("encrypt_many_cold", cold.encrypt_many, plain),
        ("encrypt_many_cached", warm.encrypt_many, plain),
        ("decrypt_many_cold", cold.decrypt_many, sealed),
        ("decrypt_many_cached", warm.decrypt_many, sealed),
        ("rewrap_many", cold.rewrap_many, sealed),
    ]:
        short, long = cpu_seconds([partial(call, items[: CUSTOMERS // 10]), partial(call, items)], rounds=3)
        compare(f"{name}_item", long / CUSTOMERS, "to_short_page", 10 * short / CUSTOMERS)


def child_cpu_seconds(*command: str | Path) -> float:
    """The least CPU time of three runs of a program, whose output is discarded."""
    times = []
    for _ in range(3):
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        times.append(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)
    return min(times)


def streams(client: Client, folder: Path, mib: int) -> tuple[list[bool], Callable[[], None]]:
    """Compare whole files with `age`. Also return a function that reads a range from the middle of the file."""
    envelopes = client.envelopes(cache=LIMITS)
    plain, sealed, aged, identity = (folder / f"{name}-{mib}" for name in ("plain", "sealed", "aged", "identity"))
    with plain.open("wb") as file:
        file.writelines([os.urandom(MIB)] * mib)
    subprocess.run(["age-keygen", "-o", identity], stderr=subprocess.DEVNULL, check=True)
    subprocess.run(["age", "-e", "-i", identity, "-o", aged, plain], check=True)

    def encrypt(target: Path = Path(os.devnull)) -> None:
        with plain.open("rb") as source, envelopes.writer("bench", target.open("wb")) as writer:
            shutil.copyfileobj(source, writer)

    def decrypt() -> None:
        with envelopes.reader("bench", sealed.open("rb")) as reader, Path(os.devnull).open("wb") as target:
            shutil.copyfileobj(reader, target)

    def read_range() -> None:
        with envelopes.reader("bench", sealed.open("rb")) as reader:
            reader.seek(mib * MIB // 2)
            reader.read(200_000)

    encrypt(sealed)
    writing, reading = cpu_seconds([encrypt, decrypt], rounds=3)
    return [
        compare(f"write_{mib}_mib", writing, "to_age", child_cpu_seconds("age", "-e", "-i", identity, plain), 1),
        compare(f"read_{mib}_mib", reading, "to_age", child_cpu_seconds("age", "-d", "-i", identity, aged), 1),
    ], read_range


def main() -> int:
    """Print all ratios."""
    with running_node() as node, node.client() as client, tempfile.TemporaryDirectory() as folder:
        client.keys.create("bench")
        results = cached_envelopes(node, client)
        pages(client)
        small_results, small_range = streams(client, Path(folder), FILE_MIB // 10)
        large_results, large_range = streams(client, Path(folder), FILE_MIB)
        small, large = cpu_seconds([small_range, large_range], calls=50)
        compare(f"range_of_{FILE_MIB}_mib", large, "to_small_file", small)
    return 0 if all(results + small_results + large_results) else 1


if __name__ == "__main__":
    sys.exit(main())
