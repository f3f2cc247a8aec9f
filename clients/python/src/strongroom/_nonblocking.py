"""How the `async` client waits. `_blocking` has the same names for the other client."""

import socket
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Any
lazy import asyncio

lazy import anyio


async def sleep(seconds: float) -> None:
    """Wait for this long."""
    await anyio.sleep(seconds)


def event_loop() -> asyncio.AbstractEventLoop | None:
    """The loop that new semaphores are bound to. Trio has none."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


async def resolve(host: str, port: int, seconds: float) -> Sequence[tuple[Any, ...]]:
    """The results of `getaddrinfo`. Only a name needs a thread."""
    with suppress(socket.gaierror):
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    with anyio.fail_after(seconds):
        return await anyio.getaddrinfo(host, port, type=socket.SOCK_STREAM)


async def wait_for_socket(tcp: socket.socket, seconds: float, *, to_write: bool = False) -> bool:
    """Return whether the socket became ready within `seconds`."""
    loop, descriptor = event_loop(), tcp.fileno()
    # Every call waits for a response, and anyio would add a quarter to its CPU time. Trio and Windows still need it.
    if to_write or loop is None or sys.platform == "win32":
        with anyio.move_on_after(seconds):
            await (anyio.wait_writable if to_write else anyio.wait_readable)(descriptor)
            return True
        return False
    is_ready: asyncio.Future[bool] = loop.create_future()
    loop.add_reader(descriptor, _settle, is_ready, True)
    timeout = loop.call_later(seconds, _settle, is_ready, False)
    try:
        return await is_ready
    finally:
        timeout.cancel()
        loop.remove_reader(descriptor)


def _settle(future: asyncio.Future[bool], result: bool) -> None:
    if not future.done():
        future.set_result(result)


class Semaphore:
    """Serves its waiters in order."""

    def __init__(self, permits: int) -> None:
        self._permits = anyio.Semaphore(permits)

    async def acquire(self, until: float) -> bool:
        """Return whether a permit was taken before the monotonic time `until`."""
        try:
            self._permits.acquire_nowait()
        except anyio.WouldBlock:
            with anyio.move_on_after(until - time.monotonic()):
                await self._permits.acquire()
                return True
            return False
        return True

    def release(self) -> None:
        """Return a permit."""
        self._permits.release()
