"""Concurrency for envelopes, in twins: `generate.py` turns each `AsyncName` into `Name`.

The blocking twins look up `threading` at each use, because gevent may patch it after this module is imported.
"""

import contextvars
import sys
import threading
import time
import weakref
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, ClassVar
lazy import asyncio
lazy import inspect

lazy import anyio

from ._nonblocking import event_loop

BACKGROUND_MAX = 32
"""Bounds the threads or tasks that can wait for a slow cluster without a caller."""


class Signal:
    """An event that threads wait for."""

    loop: object = None

    def __init__(self) -> None:
        self._event = threading.Event()
        self.set, self.is_set = self._event.set, self._event.is_set

    def wait(self, until: float) -> bool:
        """Whether the event was set before this time of the monotonic clock."""
        return self.is_set() or self._event.wait(min(until - time.monotonic(), threading.TIMEOUT_MAX))


class AsyncSignal:
    """An event that the tasks of one event loop wait for."""

    def __init__(self) -> None:
        self.loop: object = event_loop() or threading.get_ident()
        self._event = anyio.Event()
        self.set, self.is_set = self._event.set, self._event.is_set

    async def wait(self, until: float) -> bool:
        """Whether the event was set before this time of the monotonic clock."""
        if not self.is_set():
            with anyio.move_on_after(until - time.monotonic()):
                await self._event.wait()
        return self.is_set()


class Tasks:
    """Daemon threads, which do not keep the process from ending."""

    _background: ClassVar[weakref.WeakSet[threading.Thread]] = weakref.WeakSet()

    @classmethod
    def start_in_background(cls, work: Callable[[], None]) -> bool:
        """Whether the work was started."""
        if sum(thread.is_alive() for thread in cls._background) >= BACKGROUND_MAX or not (thread := _start(work)):
            return False
        cls._background.add(thread)
        return True

    @classmethod
    def start_detached(cls, work: Callable[[], None]) -> bool:
        """Start work that must outlive a cancelled caller, and return whether it was started. Threads need none."""
        return _uses_gevent() and cls.start_in_background(work)

    @staticmethod
    def run_copies(work: Callable[[], None], count: int) -> None:
        """Run `work` that many times at once, or fewer times if the process cannot have more threads."""
        threads = [_start(work) for _ in range(count - 1)]
        work()
        for thread in filter(None, threads):
            thread.join()

    @staticmethod
    def result(value: Any) -> Any:
        """The result of a call to the caller's file."""
        return value

    @staticmethod
    def pause() -> None:
        """Let other greenlets run. Threads are preempted."""
        if _uses_gevent():
            sys.modules["gevent"].sleep(0)


class AsyncTasks:
    """Tasks of asyncio or Trio, which are cancelled when their event loop ends."""

    _background: ClassVar[weakref.WeakKeyDictionary[object, set[object]]] = weakref.WeakKeyDictionary()

    @classmethod
    def start_in_background(cls, work: Callable[[], Coroutine[Any, Any, None]]) -> bool:
        """Whether the work was started."""
        loop = event_loop()
        running = cls._background.setdefault(loop or threading.current_thread(), set())
        if len(running) >= BACKGROUND_MAX:
            return False
        if loop:
            # A task that is cancelled before its first step would not run its `finally` clauses.
            task = asyncio.Task(work(), loop=loop, context=contextvars.Context(), eager_start=True)
            running.add(task)
            task.add_done_callback(running.discard)
            return True

        async def run_in_trio() -> None:
            try:
                await work()
            finally:
                running.discard(work)

        running.add(work)
        sys.modules["trio"].lowlevel.spawn_system_task(run_in_trio)
        return True

    @classmethod
    def start_detached(cls, work: Callable[[], Coroutine[Any, Any, None]]) -> bool:
        """Start work that must outlive a cancelled caller, and return whether it was started."""
        return cls.start_in_background(work)

    @staticmethod
    async def run_copies(work: Callable[[], Coroutine[Any, Any, None]], count: int) -> None:
        """Run `work` that many times at once."""
        async with anyio.create_task_group() as group:
            for _ in range(count):
                group.start_soon(work)

    @staticmethod
    async def result(value: Any) -> Any:
        """The result of a call to the caller's file, which may be an ordinary or an `async` one."""
        return await value if inspect.isawaitable(value) else value

    @staticmethod
    async def pause() -> None:
        """Let other tasks run."""
        await anyio.sleep(0)


def _uses_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def _start(work: Callable[[], None]) -> threading.Thread | None:
    thread = threading.Thread(target=work, name="strongroom-envelopes", daemon=True)
    with suppress(RuntimeError):
        thread.start()
        return thread
    return None
