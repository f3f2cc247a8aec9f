"""How the blocking client waits. `_nonblocking` has the same names for the `async` client."""

import math
import queue
import ssl
import threading
import time
from asyncio import AbstractEventLoop
from collections.abc import Iterator
from contextlib import contextmanager

sleep = time.sleep
LEFT_MIN = 0.001
"""A timeout of 0 would mean not to wait at all."""


class _Limit(threading.local):
    until: float = math.inf


_limit = _Limit()


@contextmanager
def fail_after(seconds: float) -> Iterator[None]:
    """Each `PunctualSocket` and `Semaphore` that this thread waits for times out when these seconds are over."""
    outer = _limit.until
    try:
        _limit.until = time.monotonic() + seconds
        yield
    finally:
        _limit.until = outer


def event_loop() -> AbstractEventLoop | None:
    """Blocking sockets and locks are bound to no loop."""
    return None


class Semaphore:
    """Built on `SimpleQueue`: an interrupt can leave the internal lock of `threading.Semaphore` held."""

    def __init__(self, permits: int) -> None:
        self._permits: queue.SimpleQueue[None] = queue.SimpleQueue()
        for _ in range(permits):
            self._permits.put(None)

    def __enter__(self) -> None:
        left = max(_limit.until - time.monotonic(), LEFT_MIN)
        try:
            self._permits.get(timeout=None if left == math.inf else left)
        except queue.Empty:
            raise TimeoutError from None

    def __exit__(self, *_: object) -> None:
        self._permits.put(None)


class PunctualSocket(ssl.SSLSocket):
    """`httpx` gives each step a timeout of its own. Here it is no longer than what `fail_after` leaves."""

    def settimeout(self, value: float | None) -> None:
        """Called before every step."""
        left = max(_limit.until - time.monotonic(), LEFT_MIN)
        limit = left if value is None else min(value, left)
        super().settimeout(None if limit == math.inf else limit)
