"""Reads an encrypted file, or ranges of it, in constant memory."""

import io
import operator
import sys
from types import TracebackType
from typing import Self

from .._envelope_format import TAG_BYTES, invalid
from .._stream_base import AsyncStreamBase, StreamGuard
from .._stream_format import CHUNK_BYTES, DAMAGED, SEALED_BYTES, ChunkCipher
from .envelope_file import AsyncCallerFile


class AsyncEnvelopeReader(AsyncStreamBase):
    """What `envelopes.reader` returns. It returns only verified bytes, and raises `CryptographicFailure` otherwise.

    If the file is not seekable, truncation is detected only when you read to its end.
    """

    def __init__(self, file: AsyncCallerFile, cipher: ChunkCipher) -> None:
        self._file, self._cipher = file, cipher
        self._guard = StreamGuard()
        self._position = 0
        self._chunk, self._chunk_number = b"", -1
        self._first_chunk_offset: int | None = None
        """Known only for a seekable file."""
        self._last_number: int | None = None
        self._size = sys.maxsize
        """Of the plaintext, once the last chunk is verified."""

    @property
    def closed(self) -> bool:
        """Whether the reader was closed."""
        return self._guard.is_closed

    def readable(self) -> bool:
        """Always true."""
        return True

    def seekable(self) -> bool:
        """Whether the underlying file is seekable."""
        return self._first_chunk_offset is not None

    async def read(self, size: int | None = -1, /) -> bytes:
        """Read `size` bytes, or fewer at the end. Without a size, all the rest."""
        return await self._read(size, None)

    async def read1(self, size: int | None = -1, /) -> bytes:
        """Read at most `size` bytes, from one chunk."""
        rest = CHUNK_BYTES - self._position % CHUNK_BYTES
        return await self._read(rest if size is None or size < 0 else min(size, rest), None)

    async def readline(self, size: int | None = -1, /) -> bytes:
        """The next line with its line feed, but at most `size` bytes."""
        return await self._read(size, b"\n")

    async def tell(self) -> int:
        """The position in the plaintext."""
        self._guard.check()
        return self._position

    async def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        """Move to a position in the plaintext. The next read fetches only the chunks that it needs."""
        self._guard.check()
        if not self.seekable():
            raise io.UnsupportedOperation("the underlying file is not seekable")
        origin = {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self._size}.get(whence)
        if origin is None:
            raise ValueError(f"whence must be 0, 1 or 2, not {whence}")
        if (position := origin + operator.index(offset)) < 0:
            # As for a real file, which `zipfile` relies on.
            raise io.UnsupportedOperation(f"the position must not be negative, but is {position}")
        with self._guard:
            self._position = position
        return position

    async def aclose(self) -> None:
        """End the reading."""
        self._release()

    async def __aenter__(self) -> Self:
        self._guard.check()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._release()

    def __del__(self) -> None:
        self._release()

    async def _verify_end(self) -> None:
        """In a seekable file, which is positioned after the header."""
        if (start := await self._file.seek_to_end()) is not None:
            sealed_size = await self._file.call("tell") - start
            if sealed_size < TAG_BYTES:
                raise invalid(DAMAGED)
            self._first_chunk_offset = start
            self._last_number = (sealed_size - 1) // SEALED_BYTES
            await self._file.call("seek", start)
            await self._load(self._last_number)

    async def _read(self, size: int | None, delimiter: bytes | None) -> bytes:
        left = sys.maxsize if size is None or size < 0 else operator.index(size)
        parts = []
        with self._guard:
            while left > 0 and self._position < self._size:
                number, start = divmod(self._position, CHUNK_BYTES)
                if number != self._chunk_number:
                    await self._load(number)
                if delimiter and (found := self._chunk.find(delimiter, start, start + left)) >= 0:
                    left = found + 1 - start
                part = self._chunk[start : start + left]
                parts.append(part)
                self._position += len(part)
                left -= len(part)
        return b"".join(parts)

    async def _load(self, number: int) -> None:
        if self._first_chunk_offset is not None and number != self._chunk_number + 1:
            await self._file.call("seek", self._first_chunk_offset + number * SEALED_BYTES)
        sealed = await self._file.read(SEALED_BYTES)
        is_last = number == self._last_number
        chunk = self._cipher.decrypt(number, sealed, is_last=is_last)
        if chunk is None and self._last_number is None and not await self._file.read(1):
            is_last = True
            chunk = self._cipher.decrypt(number, sealed, is_last=True)
        if chunk is None:
            raise invalid(DAMAGED)
        self._chunk, self._chunk_number = chunk, number
        if is_last:
            self._size = number * CHUNK_BYTES + len(chunk)

    def _release(self) -> None:
        self._guard.is_closed = True
        self._chunk = b""
        self._file.release()
