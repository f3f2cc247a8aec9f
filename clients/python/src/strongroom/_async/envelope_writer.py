"""Writes an encrypted file in constant memory."""

import logging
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

    Readers reject a file without its last chunk, which only a successful end writes: the end of the writer's `with`
    block without an exception, or outside such a block, closing it while no new exception is active.
    """

    def __init__(self, file: AsyncCallerFile, cipher: ChunkCipher) -> None:
        self._file, self._cipher = file, cipher
        self._guard = StreamGuard()
        self._buffer = bytearray()
        self._chunks = 0
        self._process = os.getpid()
        self._open_blocks = 0
        self._is_released = False
        self._is_wrapper_collected = False
        self._exception_at_open = sys.exception()

    @property
    def closed(self) -> bool:
        """Whether the writer was closed or abandoned."""
        return self._guard.is_closed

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
        """Write the last chunk and flush the file, or leave that to the end of the writer's `with` block."""
        # Wrappers and `finally` clauses close a file even when its content is incomplete.
        if self._open_blocks:
            self._guard.is_closed = True
        elif self._is_wrapper_collected:
            self._abandon("its wrapper was never closed")
        elif (error := sys.exception()) is not None and error is not self._exception_at_open and not self.closed:
            self._abandon(f"it was closed during a {type(error).__name__}")
            # This changes nothing in a `finally` clause, but an `except` clause must not go on as if all were written.
            error.add_note("The encrypted file is incomplete. Close a writer after the `except` clause, not in it.")
            raise error
        else:
            await self._complete()

    async def __aenter__(self) -> Self:
        self._guard.check()
        self._open_blocks += 1
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._open_blocks -= 1
        if kind is not None:
            self._release()
        elif not self._open_blocks:
            await self._complete()

    def __del__(self) -> None:
        self._abandon("it was never closed")

    def _dealloc_warn(self, _wrapper: object) -> None:
        """The wrappers of `io` call this when they are garbage collected, before they close their file."""
        self._is_wrapper_collected = True

    async def _complete(self) -> None:
        if self._is_released:
            return
        self._guard.is_closed = False
        try:
            with self._guard:
                await self._write_chunk(self._buffer, is_last=True)
                await self._file.call_optional("flush")
        finally:
            self._release()

    def _abandon(self, cause: str) -> None:
        if not self._is_released and os.getpid() == self._process:
            logging.getLogger("strongroom").warning("an encrypted file is incomplete and cannot be read: %s", cause)
        self._release()

    async def _write_chunk(self, plaintext: bytearray | memoryview, *, is_last: bool) -> None:
        # Parent and child would encrypt different chunks with the same nonce.
        if os.getpid() != self._process:
            raise RuntimeError("an encrypted file must be written by the process that opened it")
        sealed = self._cipher.encrypt(self._chunks, plaintext, is_last=is_last)
        self._chunks += 1
        await self._file.write(sealed)

    def _release(self) -> None:
        self._guard.is_closed = self._is_released = True
        self._exception_at_open = None
        self._file.release()
