"""How the blocking client waits. `_nonblocking` has the same names for the `async` client.

gevent may patch the standard library at any time, even after a client's first call. Everything that blocks is
therefore looked up in its module at the moment of waiting, and is not kept.
"""

import queue
import select
import socket
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from typing import Any
lazy from asyncio import AbstractEventLoop

RECHECK_SECONDS = 0.01
"""On average, one waiter checks for a permit this often, because gevent's queues do not wake another native thread."""


def sleep(seconds: float) -> None:
    """Wait for this long."""
    time.sleep(seconds)


def event_loop() -> AbstractEventLoop | None:
    """Blocking semaphores are bound to no loop."""
    return None


def resolve(host: str, port: int, _seconds: float) -> Sequence[tuple[Any, ...]]:
    """The results of `getaddrinfo`, which cannot be given a time limit."""
    return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)


def wait_for_socket(tcp: socket.socket, seconds: float, *, to_write: bool = False) -> bool:
    """Return whether the socket became ready within `seconds`."""
    # `select` fails for descriptors above 1,023, but Windows has no `poll`.
    if not hasattr(select, "poll"):
        return any(select.select([] if to_write else [tcp], [tcp] if to_write else [], [tcp], seconds))
    poll = select.poll()
    poll.register(tcp, select.POLLOUT if to_write else select.POLLIN)
    return bool(poll.poll(seconds * 1000))


class Semaphore:
    """Serves its waiters in order. It has no lock, which an interrupt could leave held."""

    def __init__(self, permits: int) -> None:
        self._permits = deque([None] * permits)
        self._waiters: deque[queue.SimpleQueue[None]] = deque()

    def acquire(self, until: float) -> bool:
        """Return whether a permit was taken before the monotonic time `until`."""
        if not self._waiters and self._take():
            return True
        waiter: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._waiters.append(waiter)
        try:
            while not (self._waiters[0] is waiter and self._take()):
                if (left := until - time.monotonic()) <= 0:
                    return False
                with suppress(queue.Empty):
                    waiter.get(timeout=min(left, RECHECK_SECONDS * len(self._waiters)))
            return True
        finally:
            self._waiters.remove(waiter)
            self._wake_first()

    def release(self) -> None:
        """Return a permit."""
        self._permits.append(None)
        self._wake_first()

    def _take(self) -> bool:
        try:
            self._permits.pop()
        except IndexError:
            return False
        return True

    def _wake_first(self) -> None:
        if self._permits and self._waiters:
            # Another thread may have removed the last waiter since the check.
            with suppress(IndexError):
                self._waiters[0].put(None)
