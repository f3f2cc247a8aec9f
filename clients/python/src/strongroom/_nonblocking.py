"""How the `async` client waits. `_blocking` has the same names for the other client."""

import asyncio

from anyio import Semaphore, fail_after, sleep

__all__ = ["Semaphore", "event_loop", "fail_after", "sleep"]


def event_loop() -> asyncio.AbstractEventLoop | None:
    """The loop that new connections and locks are bound to. Trio has none."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None
