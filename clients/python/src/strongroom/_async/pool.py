"""Connections, each lent to one attempt at a time.

A connection returns to the pool only after a complete exchange. After a timeout, cancellation or interrupt it is
closed, so a late response cannot reach another call. Each has an `httpx` client of its own, because a shared one
cannot retire single connections or change its certificate.
"""

import ssl
import time
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

import httpx

from .. import _nonblocking
from .._local import ProcessLocal
from .._settings import Settings

CONCURRENCY_MAX = 100
IDLE_SECONDS = 30.0


@dataclass(slots=True)
class AsyncConnection:
    """At most one socket to each node."""

    http: httpx.AsyncClient
    tls: ssl.SSLContext
    is_reusable: bool = False
    """The borrower sets it after a complete exchange."""
    idle_since: float = 0.0


class AsyncPool:
    """The connections of a client and its copies. Each process and event loop has its own."""

    def __init__(self, settings: Settings) -> None:
        self._idle = ProcessLocal(deque[AsyncConnection])
        self._permits = ProcessLocal(lambda: _nonblocking.Semaphore(CONCURRENCY_MAX))
        self._settings = settings
        self.is_closed = False

    @asynccontextmanager
    async def borrow(self) -> AsyncIterator[AsyncConnection]:
        """A connection with the current certificates."""
        loop = _nonblocking.event_loop()
        idle = self._idle.get(loop)
        async with self._permits.get(loop):
            connection = await self._take(idle)
            connection.is_reusable = False
            try:
                yield connection
            finally:
                if connection.is_reusable and not self.is_closed:
                    connection.idle_since = time.monotonic()
                    idle.append(connection)
                else:
                    await connection.http.aclose()

    async def aclose(self) -> None:
        """Close idle connections now, and borrowed ones when they return."""
        self.is_closed = True
        idle = self._idle.get(_nonblocking.event_loop())
        with suppress(IndexError):
            while True:
                await idle.pop().http.aclose()

    async def _take(self, idle: deque[AsyncConnection]) -> AsyncConnection:
        tls = self._settings.trust
        # Another thread can empty the queue between a check and a pop.
        with suppress(IndexError):
            while time.monotonic() - idle[0].idle_since > IDLE_SECONDS:
                await idle.popleft().http.aclose()
            while (connection := idle.pop()).tls is not tls:
                await connection.http.aclose()
            return connection
        # Like the command line, the client reaches nodes without the proxies of the environment.
        limits = httpx.Limits(keepalive_expiry=IDLE_SECONDS)
        http = httpx.AsyncClient(headers=self._settings.headers(), verify=tls, trust_env=False, limits=limits)
        return AsyncConnection(http, tls)
