"""Encrypted files, and the published test vectors of both formats."""

import asyncio
import base64
import gc
import gzip
import hashlib
import io
import json
import os
import random
import shutil
import tarfile
import tracemalloc
import zipfile
from collections.abc import Iterator
from contextlib import aclosing, closing, suppress
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import anyio
import pytest
import trustme

from strongroom import AsyncClient, CacheLimits, Client, Envelopes
from strongroom.problems import CryptographicFailure

from .conftest import Connect
from .key_service import serving
from .scripted import Script, Seen, refusal, running

CHUNK = 65536
VECTORS = json.loads((Path(__file__).parents[3] / "docs/reference/envelope-vectors.json").read_text())


class Pipe(io.RawIOBase):
    """Not seekable, and transfers at most 5,000 bytes at a time."""

    def __init__(self, content: bytes = b"") -> None:
        self.content = io.BytesIO(content)
        self.is_full = False

    def read(self, size: int = -1) -> bytes:
        return self.content.read(min(size, 5000))

    def write(self, data: Any) -> int:
        if self.is_full:
            raise OSError("no space")
        return self.content.write(data[:5000])


class Interrupted(Exception):
    pass


@pytest.fixture(scope="module")
def address(authority: trustme.CA) -> Iterator[str]:
    with serving(authority) as service:
        yield service.node.address


@pytest.fixture
def envelopes(address: str, ca: str) -> Iterator[Envelopes]:
    with Client(address, cacert=ca) as client:
        yield client.envelopes(cache=CacheLimits(max_age=timedelta(hours=1)))


def encrypted(envelopes: Envelopes, plaintext: bytes) -> bytes:
    sink = io.BytesIO()
    with envelopes.writer("a", sink) as writer:
        writer.write(plaintext)
    return sink.getvalue()


def vector_key(seen: Seen) -> Script:
    key = VECTORS["data_keys"].get(base64.b64decode(seen.body["ciphertext"]).hex())
    if key is None:
        return refusal("cryptographic_failure", 422)
    return 200, {"plaintext": base64.b64encode(bytes.fromhex(key)).decode(), "key": "k", "version": 1}, {}


def test_the_published_vectors(authority: trustme.CA, ca: str) -> None:
    def open_envelope(envelopes: Envelopes, vector: dict[str, str]) -> str | None:
        try:
            envelope, local_aad = bytes.fromhex(vector["envelope"]), bytes.fromhex(vector["local_aad"])
            return envelopes.decrypt("k", envelope, local_aad=local_aad).hex()
        except CryptographicFailure:
            return None

    def open_file(envelopes: Envelopes, source: object) -> str | None:
        try:
            with envelopes.reader("k", source) as reader:
                return hashlib.sha256(reader.read()).hexdigest()
        except CryptographicFailure:
            return None

    with running(authority, vector_key) as node, Client(node.address, cacert=ca) as client:
        for cache in (None, CacheLimits(max_age=timedelta(hours=1))):
            envelopes = client.envelopes(cache=cache)
            for vector in VECTORS["envelopes"]:
                for _ in ("cold", "warm"):
                    assert open_envelope(envelopes, vector) == vector["plaintext"], vector["name"]
        for vector in VECTORS["files"]:
            content = b"".join(bytes(part) if isinstance(part, int) else bytes.fromhex(part) for part in vector["file"])
            for source in (io.BytesIO(content), Pipe(content)):
                assert open_file(envelopes, source) == vector["plaintext_sha256"], vector["name"]


@pytest.mark.parametrize("size", [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK, 3 * CHUNK + 17])
def test_any_writes_and_reads_behave_as_on_a_plain_file(envelopes: Envelopes, size: int) -> None:
    generator = random.Random(size)
    plain, sink = io.BytesIO(generator.randbytes(size)), Pipe()
    with envelopes.writer("a", sink) as writer:
        while piece := plain.read(generator.choice([1, 9000, CHUNK, 2 * CHUNK + 1])):
            assert (writer.write(piece), writer.tell()) == (len(piece), plain.tell())
    with envelopes.reader("a", Pipe(sink.content.getvalue())) as reader:
        assert (reader.seekable(), b"".join(reader)) == (False, plain.getvalue())
    source = io.BytesIO(b"before" + sink.content.getvalue())
    source.seek(6)
    with envelopes.reader("a", source) as reader:
        assert reader.seek(0, io.SEEK_END) == size
        for _ in range(100):
            offset = generator.choice([generator.randrange(size + 5), generator.randrange(4) * CHUNK, plain.tell()])
            count, method = generator.choice([-1, 0, 1, 300, CHUNK]), generator.choice(["read", "readline"])
            assert reader.seek(offset - reader.tell(), io.SEEK_CUR) == plain.seek(offset)
            assert getattr(reader, method)(count) == getattr(plain, method)(count)


def test_the_standard_library_takes_them_for_files(envelopes: Envelopes, tmp_path: Path) -> None:
    path, text = tmp_path / "sealed", "één regel\n" * 10_000
    with envelopes.writer("a", path.open("wb")) as writer, io.TextIOWrapper(writer, "utf-8") as lines:
        lines.write(text)
    with io.TextIOWrapper(envelopes.reader("a", path.open("rb")), "utf-8") as lines:
        assert list(lines) == text.splitlines(keepends=True)
    with envelopes.writer("a", path.open("wb")) as writer, zipfile.ZipFile(writer, "w") as archive:
        archive.writestr("text", text)
    with envelopes.reader("a", path.open("rb")) as reader, zipfile.ZipFile(reader) as archive:
        assert archive.read("text").decode() == text
    with envelopes.writer("a", path.open("wb")) as writer, tarfile.open(fileobj=writer, mode="w") as tar:
        tar.add(__file__, "source")
    with envelopes.reader("a", path.open("rb")) as reader, tarfile.open(fileobj=reader) as tar:
        tar.extract("source", tmp_path, filter="data")
    assert (tmp_path / "source").read_bytes() == Path(__file__).read_bytes()


def test_a_file_that_the_caller_keeps_is_flushed_and_stays_open(envelopes: Envelopes, tmp_path: Path) -> None:
    with (tmp_path / "sealed").open("w+b") as file:
        with envelopes.writer("a", file) as writer:
            writer.write(b"text")
        assert file.tell() == (tmp_path / "sealed").stat().st_size
        file.seek(0)
        with envelopes.reader("a", file) as reader:
            assert reader.read() == b"text"
        assert not file.closed
    for closed in (lambda: writer.write(b"more"), reader.read):
        with pytest.raises(ValueError, match="closed file"):
            closed()


@pytest.mark.parametrize("size", [5, CHUNK, CHUNK + 5])
@pytest.mark.parametrize("end", ["exception", "exception through a wrapper", "collected"])
def test_an_abandoned_file_is_rejected(envelopes: Envelopes, size: int, end: str) -> None:
    sink = io.BytesIO()
    writer = envelopes.writer("a", sink)
    writer.write(bytes(size))
    if end == "exception":
        with pytest.raises(Interrupted), writer:
            raise Interrupted
    elif end == "exception through a wrapper":
        with pytest.raises(Interrupted), writer, io.TextIOWrapper(writer):
            raise Interrupted
    del writer
    gc.collect(0)
    with pytest.raises(CryptographicFailure):
        envelopes.reader("a", io.BytesIO(sink.getvalue()))
    with pytest.raises(CryptographicFailure):
        envelopes.reader("a", Pipe(sink.getvalue())).read()


def test_closing_while_an_exception_is_handled_completes_the_file(envelopes: Envelopes) -> None:
    sink = io.BytesIO()
    with envelopes.writer("a", sink) as writer:
        try:
            raise Interrupted
        except Interrupted:
            writer.write(b"text")
            writer.close()
    assert envelopes.reader("a", io.BytesIO(sink.getvalue())).read() == b"text"


@pytest.mark.parametrize("end", ["wrapper", "closing", "collected wrapper", "collected"])
def test_a_writer_without_a_block_is_abandoned_with_a_warning(
    envelopes: Envelopes, caplog: pytest.LogCaptureFixture, end: str
) -> None:
    sink = io.BytesIO()
    with suppress(Interrupted):
        if end == "wrapper":
            with io.TextIOWrapper(envelopes.writer("a", sink)):
                raise Interrupted
        elif end == "closing":
            with closing(envelopes.writer("a", sink)):
                raise Interrupted
        elif end == "collected wrapper":
            io.TextIOWrapper(envelopes.writer("a", sink)).write("half")
        else:
            envelopes.writer("a", sink).write(b"half")
    assert [(record.name, record.levelname) for record in caplog.records] == [("strongroom", "WARNING")]
    with pytest.raises(CryptographicFailure):
        envelopes.reader("a", io.BytesIO(sink.getvalue()))


def test_closing_in_an_except_clause_does_not_pretend_to_succeed(envelopes: Envelopes) -> None:
    writer = envelopes.writer("a", io.BytesIO())
    try:
        raise Interrupted
    except Interrupted:
        with pytest.raises(Interrupted, match="incomplete"):
            writer.close()
        writer.close()


def test_closing_inside_the_block_leaves_the_decision_to_its_end(envelopes: Envelopes) -> None:
    sink = io.BytesIO()
    with suppress(Interrupted), envelopes.writer("a", sink) as writer:
        writer.close()
        with pytest.raises(ValueError, match="closed file"):
            writer.write(b"more")
        raise Interrupted
    with pytest.raises(CryptographicFailure):
        envelopes.reader("a", io.BytesIO(sink.getvalue()))


def test_async_writers_tell_a_new_exception_from_an_old_one(address: str, ca: str, envelopes: Envelopes) -> None:
    cancelled, in_handler = io.BytesIO(), io.BytesIO()

    async def main() -> None:
        async with AsyncClient(address, cacert=ca) as client:
            with anyio.CancelScope() as scope:
                async with aclosing(await client.envelopes().writer("a", cancelled)):
                    scope.cancel()
                    await anyio.sleep(0)
            try:
                raise Interrupted
            except Interrupted:
                await (await client.envelopes().writer("a", in_handler)).aclose()

    asyncio.run(main())
    assert envelopes.reader("a", io.BytesIO(in_handler.getvalue())).read() == b""
    with pytest.raises(CryptographicFailure):
        envelopes.reader("a", io.BytesIO(cancelled.getvalue()))


@pytest.mark.parametrize("kind", ["tar", "gzip"])
def test_a_wrapper_that_cannot_seek_is_read_as_a_stream(
    envelopes: Envelopes, address: str, connect: Connect, ca: str, kind: str
) -> None:
    plaintext = random.Random(1).randbytes(3 * CHUNK)
    content = encrypted(envelopes, plaintext)
    member = tarfile.TarInfo("a")
    member.size = len(content)
    packed = member.tobuf() + content if kind == "tar" else gzip.compress(content)
    source: Any = SimpleNamespace(read=io.BytesIO(packed).read)
    with tarfile.open(fileobj=source, mode="r|") if kind == "tar" else gzip.GzipFile(fileobj=source) as archive:
        file = archive.extractfile(next(iter(archive))) if isinstance(archive, tarfile.TarFile) else archive
        reader = connect(address, cacert=ca).envelopes().reader("a", file)
        assert not reader.seekable()
        assert (reader.read1(None), reader.read()) == (plaintext[:CHUNK], plaintext[CHUNK:])


def test_a_failure_is_final(envelopes: Envelopes) -> None:
    sink = Pipe()
    writer = envelopes.writer("a", sink)
    sink.is_full = True
    with pytest.raises(OSError, match="no space"):
        writer.write(bytes(CHUNK + 1))
    sink.is_full = False
    for call in (lambda: writer.write(b"more"), writer.close):
        with pytest.raises(OSError, match="an earlier operation"):
            call()
    damaged = bytearray(encrypted(envelopes, bytes(3 * CHUNK)))
    damaged[CHUNK + 1000] ^= 1
    with envelopes.reader("a", io.BytesIO(damaged)) as reader:
        assert reader.read(CHUNK) == bytes(CHUNK)
        for _ in range(2):
            with pytest.raises(CryptographicFailure):
                reader.read(1)


def test_each_file_has_its_own_key_and_is_bound_to_it(envelopes: Envelopes) -> None:
    first, second = (encrypted(envelopes, b"") for _ in range(2))
    assert first[13:67] != second[13:67]
    assert envelopes.reader("a", io.BytesIO(first)).read() == b""
    with pytest.raises(CryptographicFailure, match="another key"):
        envelopes.reader("b", io.BytesIO(first))
    with pytest.raises(TypeError, match="binary file object"):
        envelopes.writer("a", "a path")


def test_memory_is_constant_and_a_range_reads_only_its_chunks(envelopes: Envelopes, tmp_path: Path) -> None:
    class Counted(io.FileIO):
        count = 0

        def read(self, size: int | None = -1, /) -> bytes:
            data = super().read(-1 if size is None else size)
            self.count += len(data)
            return data

    path, data = tmp_path / "sealed", bytes(200 * CHUNK)
    encrypted(envelopes, b"")
    tracemalloc.start()
    try:
        with envelopes.writer("a", path.open("wb")) as writer:
            writer.write(data)
        with envelopes.reader("a", path.open("rb")) as reader, Path(os.devnull).open("wb") as sink:
            shutil.copyfileobj(reader, sink)
        assert tracemalloc.get_traced_memory()[1] < len(data) / 5
    finally:
        tracemalloc.stop()
    with Counted(path) as file, envelopes.reader("a", file) as reader:
        reader.seek(100 * CHUNK - 1)
        assert reader.read(2) == bytes(2)
        assert file.count < 3 * CHUNK + 1000


def test_async_streams_take_both_kinds_of_file(address: str, ca: str, envelopes: Envelopes, tmp_path: Path) -> None:
    path, lines = tmp_path / "sealed", [b"line %d\n" % number for number in range(3)] + [bytes(2 * CHUNK)]

    async def main() -> None:
        async with AsyncClient(address, cacert=ca) as client:
            streams = client.envelopes()
            async with streams.writer("a", path.open("wb")) as writer:
                await writer.write(b"".join(lines))
            async with await anyio.open_file(path, "rb") as file, await streams.reader("a", file) as reader:
                assert [line async for line in reader] == lines
                assert (await reader.seek(7), await reader.read(7)) == (7, lines[1])
            async with await anyio.open_file(tmp_path / "cancelled", "wb") as file:
                writer = await streams.writer("a", file)
                with anyio.CancelScope() as scope:
                    scope.cancel()
                    await writer.write(lines[-1])
                with pytest.raises(OSError, match="failed with CancelledError"):
                    await writer.aclose()

    asyncio.run(main())
    with envelopes.reader("a", path.open("rb")) as reader:
        assert reader.readlines() == lines
