"""A bounded cache of plaintext data keys, and of the requests that are fetching them. It does no I/O.

A key gets its entry before it is requested, and callers reserve their uses then. Concurrent misses therefore share a
request, and start another as soon as they have reserved `max_uses`.
"""

import itertools
import math
import mmap
import os
import sys
import threading
import time
import weakref
from collections import OrderedDict
from collections.abc import Hashable, Iterable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import timedelta
from typing import NamedTuple

lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from ._envelope_format import key_id_of, prefix_of
from ._tasks import AsyncSignal, Signal
from .problems import Problem, StrongroomError

USES_MAX = 1_000_000
"""Far below the 2^32 messages that NIST SP 800-38D allows for one AES-GCM key with random nonces."""
MADV_WIPEONFORK = 18

order = itertools.count()
"""Numbers calls and fetches in the order in which they begin."""

type Tag = tuple[Hashable, ...]
"""Something whose refusal evicts a cached key: its key's name or id, its namespace, or its credential."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CacheLimits:
    """The bounds of a data-key cache. **A cached key outlives a revocation** by up to `max_age`."""

    max_age: timedelta
    """How long a data key is used after it was requested."""
    max_uses: int = 10_000
    """How many messages a data key encrypts or decrypts before the cluster is asked again."""
    max_entries: int = 10_000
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


class Scope(NamedTuple):
    """Where and as whom a key is requested."""

    cluster: Hashable
    namespace: str
    credential: Hashable
    credential_files: tuple[Hashable, ...] = ()
    """The current content of the credential's files."""

    def __repr__(self) -> str:
        return f"Scope({self.namespace!r})"

    def credential_tag(self) -> Tag:
        """The tag of all keys that this credential requested."""
        return (self.cluster, None, self.credential)

    def namespace_tag(self) -> Tag:
        """The tag of all keys in this namespace."""
        return (self.cluster, self.namespace)

    def key_tags(self, *keys: str | None) -> set[Tag]:
        """The tags of these names or ids."""
        return {(self.cluster, self.namespace, normalized(key)) for key in keys if isinstance(key, str)}


class Lookup(NamedTuple):
    """All that two calls must have in common to share a data key. A plain tuple of the same values is equal."""

    scope: Scope
    key: str
    aad: bytes
    context: bytes | None
    wrapped: bytes | None
    """`None` for encryption. A key cached for encryption never decrypts, because that is another permission."""
    accept_compromised: bool


type LookupTuple = tuple[Scope, str, bytes, bytes | None, bytes | None, bool]


class KeyResponse(NamedTuple):
    """A data key from the cluster."""

    plaintext: bytes
    wrapped: bytes
    key_name: str

    def __repr__(self) -> str:
        return f"KeyResponse({self.key_name!r})"


@dataclass(eq=False, repr=False, slots=True)
class Fetch:
    """One request for data keys."""

    done: Signal | AsyncSignal
    until: float
    """The deadline of the call that sends it."""
    number: int = field(default_factory=lambda: next(order))
    keys: list[CachedKey] = field(default_factory=list)
    evicted: set[Tag] = field(default_factory=set)
    """What was evicted while the request was in flight."""
    refused: set[Tag] = field(default_factory=set)
    """The part of `evicted` that the responses to other requests caused."""
    error: StrongroomError | None = None


current_fetch: ContextVar[Fetch | None] = ContextVar("current_fetch", default=None)
"""The fetch that this thread or task is sending."""


class CachedKey:
    """A data key. It has a `cipher` and a `plaintext` once its fetch has succeeded."""

    cipher: AESGCM
    plaintext: bytes
    prefix: bytes
    """The start of the key's envelopes."""
    id_tags: set[Tag]
    """The id of the key that wrapped it, if the wrapped key shows one."""

    def __init__(self, lookup: Lookup, fetch: Fetch, max_age: float) -> None:
        self.lookup, self.fetch = lookup, fetch
        scope = lookup.scope
        self.tags = {scope.credential_tag(), scope.namespace_tag()}
        self.add_key_tags(lookup.key, key_id_of(lookup.wrapped or b""))
        self.uses = itertools.count()
        # Both are needed: the monotonic clock stops while the machine is suspended, and the other can be set back.
        self.expires_at = self.renew_at = time.monotonic() + max_age
        self.expires_at_wall = time.time() + max_age
        self.has_arrived = False
        self.arrived_expired = False
        self.is_renewing = False
        self.problem: Problem | None = None

    def add_key_tags(self, *keys: str | None) -> None:
        """Make it evictable by these names or ids."""
        tags = self.lookup.scope.key_tags(*keys)
        self.tags |= tags if self.lookup.wrapped is None else tags | decryption_tags(tags)

    def is_expired(self) -> bool:
        """Whether either clock says so."""
        return time.monotonic() >= self.expires_at or time.time() >= self.expires_at_wall

    def expire(self) -> None:
        """Also stops the calls that have reserved a use."""
        self.expires_at = self.renew_at = -math.inf

    def may_serve(self, call_number: int, *, is_retry: bool) -> bool:
        """Whether a call that has reserved a use may make it now.

        A key that has expired on arrival is never cached. It serves only the calls that began before it was requested,
        as it would without a cache. Otherwise a slow cluster would be asked again and again. If it was refused in
        flight, those calls must first ask again, but only once: steady refusals of another `aad` must not starve them.
        """
        if not self.arrived_expired:
            return self.has_arrived and not self.is_expired()
        return call_number < self.fetch.number and (is_retry or self.tags.isdisjoint(self.fetch.refused))


class KeyCache:
    """Thread-safe. Without limits it keeps and shares nothing."""

    def __init__(self, limits: CacheLimits | None) -> None:
        self._max_age = limits.max_age.total_seconds() if limits else math.inf
        self.max_uses = int(limits.max_uses) if limits else USES_MAX
        self._max_entries = limits.max_entries if limits else 0
        self.is_enabled = limits is not None
        self._reset()
        if self.is_enabled:
            _caches.add(self)

    def use(self, lookup: LookupTuple, due: set[CachedKey] | None = None) -> CachedKey | None:
        """The key, if it may be used once more. Counts that use, and takes no lock.

        A key that needs renewal is added to `due`. Without `due`, it is not returned.
        """
        key = self._ready.get(lookup)
        if key is None or not _not_forked[0] or time.time() >= key.expires_at_wall:
            return None
        if time.monotonic() >= key.renew_at:
            if due is None or key.is_expired():
                return None
            due.add(key)
        return key if next(key.uses) < self.max_uses else None

    def reserve(self, wanted: Mapping[LookupTuple, list[int]], fetch: Fetch) -> list[tuple[CachedKey, list[int]]]:
        """Reserve a use for each item. The caller must request the keys that this adds to `fetch`, and `finish` it."""
        reserved: dict[CachedKey, list[int]] = {}
        with self._locked():
            self._trim()
            for lookup, items in wanted.items():
                candidates = [key for key in (self._joinable(lookup, fetch), self._ready.get(lookup)) if key]
                candidates = [key for key in candidates if not key.is_expired()]
                for item in items:
                    while not candidates or next(candidates[-1].uses) >= self.max_uses:
                        candidates = candidates[:-1] or [self._begin(lookup, fetch)]
                    reserved.setdefault(candidates[-1], []).append(item)
        return list(reserved.items())

    def renew(self, keys: Iterable[CachedKey], fetch: Fetch) -> None:
        """Add successors of these keys to `fetch`, unless they were evicted, replaced or requested meanwhile."""
        with self._locked():
            for key in keys:
                if self._ready.get(key.lookup) is key and not self._joinable(key.lookup, fetch):
                    self._begin(key.lookup, fetch)

    def finish(self, fetch: Fetch, results: list[KeyResponse | Problem]) -> None:
        """Store the results, and wake the waiting calls. A request that failed or was cancelled has no results."""
        try:
            with self._lock:
                self._fetches.discard(fetch)
                for key, result in zip(fetch.keys, results, strict=False):
                    if isinstance(result, KeyResponse):
                        self._accept(key, result)
                    else:
                        key.problem = result
                for key in fetch.keys:
                    if self._pending.get(key.lookup) is key:
                        del self._pending[key.lookup]
                        if key.has_arrived and not key.arrived_expired:
                            self._store(key)
                self._trim()
        finally:
            # Without this reference cycle, a key is freed as soon as it is evicted.
            fetch.keys = []
            fetch.done.set()

    def evict(self, tags: set[Tag], *, is_refusal: bool = False) -> None:
        """Drop the keys that have one of these tags, including those that are in flight."""
        with self._locked():
            for fetch in self._fetches:
                fetch.evicted |= tags
                if is_refusal and fetch is not current_fetch.get():
                    fetch.refused |= tags
            for key in {key for tag in tags for key in self._by_tag.get(tag, ())}:
                key.expire()
                self._remove(key)

    def id_tags(self, tag: Tag) -> set[Tag]:
        """The id of one cached key with this tag. The keys under one name all have the same id."""
        if tag not in self._by_tag:
            return set()
        with self._locked():
            return next((key.id_tags for key in self._by_tag.get(tag, ())), set())

    def clear(self) -> None:
        """Drop all keys, including those that are in flight."""
        with self._locked():
            for key in self._ready.values():
                key.expire()
            for table in (self._ready, self._by_tag, self._pending):
                table.clear()

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._ready: OrderedDict[LookupTuple, CachedKey] = OrderedDict()
        self._by_tag: dict[Tag, set[CachedKey]] = {}
        self._pending: dict[LookupTuple, CachedKey] = {}
        self._fetches: set[Fetch] = set()

    def _locked(self) -> threading.Lock:
        if not _not_forked[0]:
            _reset_after_fork()
        return self._lock

    def _joinable(self, lookup: LookupTuple, fetch: Fetch) -> CachedKey | None:
        key = self._pending.get(lookup)
        if key is None or key.fetch.done.loop != fetch.done.loop or not key.tags.isdisjoint(key.fetch.evicted):
            return None
        return key

    def _begin(self, lookup: LookupTuple, fetch: Fetch) -> CachedKey:
        key = CachedKey(Lookup._make(lookup), fetch, self._max_age)
        fetch.keys.append(key)
        if self.is_enabled:
            self._pending[lookup] = key
            self._fetches.add(fetch)
        return key

    def _accept(self, key: CachedKey, response: KeyResponse) -> None:
        key.plaintext, key.cipher = response.plaintext, AESGCM(response.plaintext)
        if key.lookup.wrapped is None:
            key.prefix = prefix_of(response.wrapped)
        key_id = key_id_of(response.wrapped)
        key.id_tags = key.lookup.scope.key_tags(key_id)
        key.add_key_tags(response.key_name, key_id)
        key.arrived_expired = key.is_expired() or not key.tags.isdisjoint(key.fetch.evicted)
        # A slower cluster needs an earlier renewal.
        latency = time.monotonic() - (key.expires_at - self._max_age)
        key.renew_at = key.expires_at - min(max(self._max_age / 4, 2 * latency), self._max_age / 2)
        key.has_arrived = True

    def _store(self, key: CachedKey) -> None:
        if old := self._ready.get(key.lookup):
            self._unindex(old)
        self._ready[key.lookup] = key
        self._ready.move_to_end(key.lookup)
        for tag in key.tags:
            self._by_tag.setdefault(tag, set()).add(key)

    def _trim(self) -> None:
        while self._ready:
            oldest = next(iter(self._ready.values()))
            if len(self._ready) <= self._max_entries and not oldest.is_expired():
                return
            self._remove(oldest)

    def _remove(self, key: CachedKey) -> None:
        del self._ready[key.lookup]
        self._unindex(key)

    def _unindex(self, key: CachedKey) -> None:
        for tag in key.tags:
            self._by_tag[tag].remove(key)
            if not self._by_tag[tag]:
                del self._by_tag[tag]


def normalized(key: str) -> str:
    """The digits of an id may have either case."""
    return key.lower() if key.startswith("id:") else key


def decryption_tags(key_tags: set[Tag]) -> set[Tag]:
    """The tags of only those entries of these keys that decrypt."""
    return {(*tag, "decrypt") for tag in key_tags}


def has_caches() -> bool:
    """Whether this process caches data keys at all."""
    return bool(_caches)


def cached_ids(tags: set[Tag]) -> set[Tag]:
    """What `KeyCache.id_tags` returns, for all caches."""
    return {id_tag for cache in _caches for tag in tags for id_tag in cache.id_tags(tag)}


def evict_everywhere(tags: set[Tag]) -> None:
    """Evict from all caches. Tags name their client, so the keys of other clients stay."""
    for cache in _caches:
        cache.evict(tags, is_refusal=True)


def _fork_marker() -> mmap.mmap | bytearray:
    """A byte that Linux clears in a child, because servers that fork from C may not run Python's fork hooks.

    Reading it costs much less than `os.getpid()`.
    """
    if sys.platform == "linux":
        with suppress(OSError):
            page = mmap.mmap(-1, mmap.PAGESIZE, flags=mmap.MAP_PRIVATE)
            page.madvise(MADV_WIPEONFORK)
            return page
    return bytearray(1)


def _reset_after_fork() -> None:
    for cache in _caches:
        cache._reset()
    _not_forked[0] = 1


_caches: weakref.WeakSet[KeyCache] = weakref.WeakSet()
_not_forked = _fork_marker()
_not_forked[0] = 1
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_after_fork)
