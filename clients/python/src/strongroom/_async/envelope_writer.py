"""Writes an encrypted file in constant memory."""

import os
import sys
from collections.abc import Buffer
from types import TracebackType
from typing import Self

from .._stream_base import AsyncStreamBase, StreamGuard
from .._stream_format import CHUNK_BYTES, ChunkCipher
from .envelope_file import AsyncCallerFile


class AsyncEnvelopeWriter(AsyncStreamBase):
    """What `envelopes.writer` returns.

    Only closing it writes the last chunk, without which readers reject the file. Leaving its `with` block by an
    exception does not, and neither does garbage collection.
    """

    def __init__(self, file: AsyncCallerFile, cipher: ChunkCipher) -> None:
        self._file, self._cipher = file, cipher
        self._guard = StreamGuard()
        self._buffer = bytearray()
        self._chunks = 0
        self._process = os.getpid()
        self._is_in_block = False
        self._is_close_deferred = False

    @property
    def closed(self) -> bool:
        """Whether the writer was closed or abandoned."""
        return self._guard.is_closed or self._is_close_deferred

    def writable(self) -> bool:
        """Always true."""
        return True

    async def write(self, data: Buffer, /) -> int:
        """Encrypt all of the data, and return its size."""
        rest = memoryview(data).cast("B")
        size = len(rest)
        with self._guard:
            # A full chunk waits for more data, because the last chunk is encrypted differently.
            while len(rest) > (space := CHUNK_BYTES - len(self._buffer)):
                if self._buffer:
                    self._buffer += rest[:space]
                await self._write_chunk(self._buffer or rest[:space], is_last=False)
                self._buffer.clear()
                rest = rest[space:]
            self._buffer += rest
        return size

    async def tell(self) -> int:
        """The number of plaintext bytes so far."""
        self._guard.check()
        return self._chunks * CHUNK_BYTES + len(self._buffer)

    async def flush(self) -> None:
        """Flush the complete chunks. Up to 64 KiB stay in memory until the writer is closed."""
        with self._guard:
            await self._file.call_optional("flush")

    async def aclose(self) -> None:
        """Write the last chunk and flush the file. Raises if an earlier write failed."""
        # A wrapper such as `TextIOWrapper` closes its file even when an exception passes. The block's end decides then.
        if self._is_in_block and sys.exception() is not None:
            self._is_close_deferred = True
        if self.closed:
            return
        try:
            with self._guard:
                await self._write_chunk(self._buffer, is_last=True)
                await self._file.call_optional("flush")
        finally:
            self._release()

    async def __aenter__(self) -> Self:
        self._guard.check()
        self._is_in_block = True
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._is_in_block = self._is_close_deferred = False
        if kind is None:
            await self.aclose()
        else:
            self._release()

    def __del__(self) -> None:
        self._release()

    async def _write_chunk(self, plaintext: bytearray | memoryview, *, is_last: bool) -> None:
        # Parent and child would encrypt different chunks with the same nonce.
        if os.getpid() != self._process:
            raise RuntimeError("an encrypted file must be written by the process that opened it")
        sealed = self._cipher.encrypt(self._chunks, plaintext, is_last=is_last)
        self._chunks += 1
        await self._file.write(sealed)

    def _release(self) -> None:
        self._guard.is_closed = True
        self._file.release()
