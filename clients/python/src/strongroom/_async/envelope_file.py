"""The caller's file, under an encrypted stream."""

import errno
import io
import sys
from contextlib import suppress
from typing import Any, cast
lazy import gzip

from .._tasks import AsyncTasks

CALLS_PER_PAUSE = 16


class AsyncCallerFile:
    """Completes short reads and writes."""

    def __init__(self, file: Any, method: str) -> None:
        if isinstance(file, io.TextIOBase) or not hasattr(file, method):
            raise TypeError(f"file must be a binary file object that can {method}, not {type(file).__name__}")
        self._file = file
        self._unshared = object()
        self._calls = 0

    async def read(self, size: int) -> bytes:
        """Read `size` bytes, or fewer at the end of the file."""
        parts = []
        while size > 0:
            part = await self.call("read", size)
            if part is None:
                raise BlockingIOError(errno.EAGAIN, "the file must be in blocking mode")
            if not part:
                break
            parts.append(part)
            size -= len(part)
        return b"".join(parts)

    async def write(self, data: bytes) -> None:
        """Write all of the data."""
        rest: bytes | memoryview = data
        while rest:
            count = await self.call("write", rest)
            # Only a raw file returns `None` to say that it wrote nothing.
            if count is None and not isinstance(self._file, io.RawIOBase):
                break
            if not count:
                raise BlockingIOError(errno.EAGAIN, "the file accepted no bytes: it must be in blocking mode")
            rest = memoryview(rest)[count:]
        await self.call_optional("drain")

    async def seek_to_end(self) -> int | None:
        """Return the previous position, or `None` if the file cannot seek."""
        # A `GzipFile` always claims to be seekable, and consumes its source before it finds out otherwise.
        source = self._file.fileobj if isinstance(self._file, gzip.GzipFile) else self._file
        # Wrappers such as the members of a tar file pass these calls on to sources that lack them.
        with suppress(AttributeError, io.UnsupportedOperation):
            if await AsyncTasks.result(cast("Any", source).seekable()):
                position: int = await self.call("tell")
                await self.call("seek", 0, io.SEEK_END)
                return position
        return None

    async def call(self, method: str, *arguments: object) -> Any:
        """Call a method of the file."""
        self._calls += 1
        # An ordinary file never yields to an event loop.
        if self._calls % CALLS_PER_PAUSE == 0:
            await AsyncTasks.pause()
        return await AsyncTasks.result(getattr(self._file, method)(*arguments))

    async def call_optional(self, method: str) -> Any:
        """Call a method if the file has it."""
        return await self.call(method) if hasattr(self._file, method) else None

    def release(self) -> None:
        """Let go of the file, which stays open if the caller still refers to it.

        Python would close any other file now, but with a `ResourceWarning` and without raising its errors.
        """
        try:
            if isinstance(self._file, io.IOBase) and sys.getrefcount(self._file) == sys.getrefcount(self._unshared):
                self._file.close()
        finally:
            self._file = None
