"""What differs between blocking and `async` encrypted files, in twins, and the state that both share."""

import io
import threading
from collections.abc import AsyncIterator, Awaitable, Generator
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import Any

from ._envelope_format import invalid
from ._stream_format import DAMAGED
from .problems import CryptographicFailure

type Opening[T] = T


class StreamBase(io.BufferedIOBase):
    """Adds iteration, `readinto`, `readlines` and `writelines`."""

    name: Any
    """Never set, as for `BytesIO`, but type checkers require it for a `TextIOWrapper`."""

    @staticmethod
    def opening[T](stream: T) -> T:
        """The stream, which is already open."""
        return stream


class AsyncStreamBase:
    """Adds iteration over lines."""

    @staticmethod
    def opening[T: AbstractAsyncContextManager[Any]](stream: Awaitable[T]) -> AsyncOpening[T]:
        """The stream, for `await` or `async with`."""
        return AsyncOpening(stream)

    async def readline(self) -> bytes:
        """Only a reader has lines."""
        raise io.UnsupportedOperation("read")

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while line := await self.readline():
            yield line


class AsyncOpening[T: AbstractAsyncContextManager[Any]]:
    """A stream that `await` or `async with` opens."""

    def __init__(self, opening: Awaitable[T]) -> None:
        self._opening = opening

    def __await__(self) -> Generator[Any, None, T]:
        return self._opening.__await__()

    async def __aenter__(self) -> T:
        self._stream = await self._opening
        await self._stream.__aenter__()
        return self._stream

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._stream.__aexit__(kind, error, trace)


class StreamGuard:
    """Surrounds each operation on a stream. After one has failed halfway, the position is unknown and all fail."""

    def __init__(self) -> None:
        self.is_closed = False
        self._failure: type[BaseException] | None = None
        self._busy = threading.Lock()

    def check(self) -> None:
        """Raise unless the stream is open and intact."""
        if self.is_closed:
            raise ValueError("I/O operation on closed file")
        if self._failure is CryptographicFailure:
            raise invalid(DAMAGED)
        if self._failure is not None:
            raise OSError(f"an earlier operation on the encrypted file failed with {self._failure.__name__}")

    def __enter__(self) -> None:
        self.check()
        if not self._busy.acquire(blocking=False):
            raise RuntimeError("an encrypted file must be used by one thread or task at a time")

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._failure = kind
        self._busy.release()
