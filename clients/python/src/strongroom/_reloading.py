"""Values that come from files which another program renews: certificates and tokens."""

import logging
import math
import stat
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from .problems import ConfigurationError

Fingerprint = list[tuple[int, int, int, int]]

RETRY_SECONDS = 5.0


class Reloading[T]:
    """Loads a value now, and again whenever one of its files has changed.

    A renewal is not atomic: a file may be missing, half written or newer than its key. The last good value stays in
    use until the files load again.
    """

    def __init__(self, files: Iterable[Path], load: Callable[[], T]) -> None:
        self._files, self._load = list(files), load
        # One tuple, so that threads replace it atomically without a lock.
        self._state = (self._fingerprint(), load(), math.inf)

    def get(self) -> T:
        """The current value."""
        loaded, value, retry_at = self._state
        current = self._fingerprint()
        if current is None or (current == loaded and time.monotonic() < retry_at):
            return value
        try:
            value, retry_at = self._load(), math.inf
        except ConfigurationError as error:
            retry_at = time.monotonic() + RETRY_SECONDS
            if current != loaded:
                logging.getLogger("strongroom").warning("still using the previous content of a changed file: %s", error)
        self._state = (current, value, retry_at)
        return value

    def _fingerprint(self) -> Fingerprint | None:
        """`None` if a file is missing, or is a pipe, which can be read only once."""
        try:
            found = [file.stat() for file in self._files]
        except OSError, ValueError:
            return None
        if not all(stat.S_ISREG(it.st_mode) for it in found):
            return None
        return [(it.st_ino, it.st_size, it.st_mtime_ns, it.st_ctime_ns) for it in found]
