"""Connections, each lent to one attempt at a time, and the permits that limit their number.

A connection returns to the pool only after a complete exchange. After a timeout, cancellation or interrupt it is
closed, so a late response cannot reach another call.
"""

import time
from collections import deque
from contextlib import suppress
from urllib.parse import urlsplit

from .. import _nonblocking
from .._local import ProcessLocal
from .._search import Attempt
from .._settings import Settings
from .._timer import NodeLatency, Timer
from .connection import AsyncConnection, connect

CONCURRENCY_MAX = 100
IDLE_SECONDS = 30.0


class AsyncPool:
    """The connections of a client and its copies. Each process has its own."""

    def __init__(self, settings: Settings) -> None:
        nodes = range(len(settings.addresses))
        self._idle = ProcessLocal(lambda: [deque[AsyncConnection]() for _ in nodes])
        self._permits = ProcessLocal(lambda: _nonblocking.Semaphore(CONCURRENCY_MAX))
        self._priority_permits = ProcessLocal(lambda: _nonblocking.Semaphore(CONCURRENCY_MAX))
        self._latencies = [NodeLatency() for _ in nodes]
        self._settings = settings
        self.is_closed = False

    def permits(self, *, has_priority: bool = False) -> _nonblocking.Semaphore:
        """Hold one while you use a connection. Logins and health checks have their own, so they wait for no call."""
        return (self._priority_permits if has_priority else self._permits).get(_nonblocking.event_loop())

    def start_timer(self, node: int, limit: float, until: float) -> Timer:
        """A timer for one step with this node, which ends at the monotonic time `until` at the latest."""
        return Timer(limit, until, self._latencies[node], time.monotonic)

    async def take(self, attempt: Attempt, until: float) -> AsyncConnection:
        """An idle or new connection with the current certificates. Pass it to `give_back` afterwards."""
        context, idle = self._settings.trust, self._idle.get()[attempt.node]
        # Another thread can empty the queue between a check and a pop.
        with suppress(IndexError):
            while (connection := idle.pop()).context is not context or _is_old(connection) or not connection.is_quiet():
                connection.close()
            return connection
        url = urlsplit(self._settings.addresses[attempt.node])
        return await connect(
            url.hostname or "",
            url.port or 0,
            context,
            min(attempt.limit, until - time.monotonic()),
            lambda: self.start_timer(attempt.node, attempt.connect_limit, until),
        )

    def give_back(self, node: int, connection: AsyncConnection, *, is_reusable: bool) -> None:
        """Keep the connection or close it, and close those that have been idle for too long."""
        queues = self._idle.get()
        if is_reusable:
            connection.idle_since = time.monotonic()
            queues[node].append(connection)
        else:
            connection.close()
        for idle in queues:
            with suppress(IndexError):
                while idle and (self.is_closed or _is_old(idle[0])):
                    idle.popleft().close()

    def close(self) -> None:
        """Close idle connections now, and borrowed ones when they return."""
        self.is_closed = True
        for idle in self._idle.get():
            with suppress(IndexError):
                while True:
                    idle.pop().close()


def _is_old(connection: AsyncConnection) -> bool:
    return time.monotonic() - connection.idle_since > IDLE_SECONDS
