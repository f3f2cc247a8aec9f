"""A bounded cache of plaintext data keys."""

import threading
import time
from collections import OrderedDict
from dataclasses import dataclass, field
from datetime import timedelta

USES_MAX = 1_000_000
"""Far below the 2^32 messages that NIST SP 800-38D allows for one AES-GCM key with random nonces."""

CacheKey = tuple[bytes, bytes, bytes | None]
"""The `aad`, the `context`, and for decryption the wrapped key.

A key cached for encryption never decrypts: that is another right.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class CacheLimits:
    """The bounds of a data-key cache. **A cached key outlives a revocation** by up to `max_age`."""

    max_age: timedelta
    """How long a data key is used after it was requested."""
    max_uses: int = 10_000
    """How many messages a data key encrypts or decrypts before the cluster is asked again."""
    max_entries: int = 1_000
    """How many data keys are kept. The oldest is evicted first."""

    def __post_init__(self) -> None:
        if not isinstance(self.max_age, timedelta):
            raise TypeError(f"max_age must be a timedelta, not {type(self.max_age).__name__}")
        if self.max_age <= timedelta(0):
            raise ValueError(f"max_age must be positive, not {self.max_age}")
        if not 1 <= self.max_uses <= USES_MAX:
            raise ValueError(f"max_uses must be from 1 to {USES_MAX}, not {self.max_uses}")
        if not self.max_entries >= 1:
            raise ValueError(f"max_entries must be at least 1, not {self.max_entries}")


def clocks() -> tuple[float, float]:
    """Both are needed: the monotonic clock stops while the machine is suspended, and the other can be set back."""
    return time.monotonic(), time.time()


@dataclass(slots=True)
class CachedKey:
    """A data key in both forms."""

    plaintext: bytes = field(repr=False)
    wrapped: bytes
    requested_at: tuple[float, float]
    uses: int = 1

    def is_older_than(self, age: timedelta) -> bool:
        """Whether either clock says so."""
        return any(now - then >= age.total_seconds() for now, then in zip(clocks(), self.requested_at, strict=True))


class KeyCache:
    """Thread-safe. Without limits it keeps nothing."""

    def __init__(self, limits: CacheLimits | None) -> None:
        self._limits = limits
        self._lock = threading.Lock()
        self._entries: OrderedDict[CacheKey, CachedKey] = OrderedDict()

    def use(self, name: CacheKey) -> CachedKey | None:
        """The key, if it may be used once more. Counts that use."""
        if (limits := self._limits) is None:
            return None
        with self._lock:
            while self._entries and next(iter(self._entries.values())).is_older_than(limits.max_age):
                self._entries.popitem(last=False)
            key = self._entries.get(name)
            if key is None or key.uses >= limits.max_uses or key.is_older_than(limits.max_age):
                self._entries.pop(name, None)
                return None
            key.uses += 1
            return key

    def add(self, name: CacheKey, key: CachedKey) -> None:
        """Keep a key that the cluster has just returned."""
        if self._limits is None:
            return
        with self._lock:
            self._entries[name] = key
            self._entries.move_to_end(name)
            if len(self._entries) > self._limits.max_entries:
                self._entries.popitem(last=False)
