"""State that must not cross a `fork()` or move to another event loop: connections, locks and cached keys."""

import os
from collections.abc import Callable
from typing import NoReturn
lazy from asyncio import AbstractEventLoop

# The process id alone is not enough, because a descendant can get the id of an ancestor that has exited.
# The hook alone is not enough, because servers that fork from C may not run it.
_forks: list[None] = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forks.append(None))


class ProcessLocal[T]:
    """One value for each process and event loop, created on first use.

    A child keeps its parent's values but never touches them: closing an inherited connection could shut it down for
    the parent too. This class has no lock, because another thread might hold it during a fork.
    """

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        self._values: dict[tuple[int, int], dict[AbstractEventLoop | None, T]] = {}

    def get(self, loop: AbstractEventLoop | None = None) -> T:
        """The value of this process for `loop`."""
        values = self._values.setdefault((os.getpid(), len(_forks)), {})
        if loop in values:
            return values[loop]
        for other in values.copy():
            if other is not None and other.is_closed():
                values.pop(other, None)
        return values.setdefault(loop, self._create())

    def __reduce__(self) -> NoReturn:
        raise TypeError("a Strongroom client cannot be pickled: create one in each process, or inherit it by fork()")
