# Written by generate.py from _async/envelope_keys.py: change that file.
"""Gets data keys from the cache or the cluster, and renews them."""

import copy
import itertools
import logging
import math
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import TypeGuard, cast

from .._envelope_format import KEY_BYTES, invalid, key_id_of
from .._eviction import is_refusal, refused_tags
from .._key_cache import (
    CachedKey,
    Fetch,
    KeyCache,
    KeyResponse,
    Lookup,
    LookupTuple,
    Scope,
    Tag,
    current_fetch,
    evict_everywhere,
    normalized,
    order,
)
from .._request import DataKeyRequest
from .._tasks import Signal, Tasks
from ..models import DataKey, Decrypt, Plaintext
from ..problems import (
    InternalError,
    NotBackedUp,
    Problem,
    StrongroomError,
    Unauthenticated,
    UnexpectedAnswer,
    Unreachable,
)
from .envelope_refusals import Refusals

CONCURRENCY_MAX = 16
"""Requests that one call has in flight."""
BATCH_KEYS_MAX = 1000
RETRY_SHARE = 0.1
"""After a shared request has failed, a call tries by itself if it has this share of its deadline more time."""

type Wanted = dict[LookupTuple, list[int]]
"""The indexes of the items that need each data key."""
type Use = Callable[[int, CachedKey | Problem], None]
"""Receives an item's index and its key, at a moment when the key may be used."""


class DataKeys:
    """One view of the client, and a cache that other views may share."""

    def __init__(self, client: Refusals, cache: KeyCache) -> None:
        self.client, self.cache = client, cache
        self._scope = client._scope()
        self._files = client._credential_sources()[1]
        self.fixed_scope = None if self._files else self._scope

    def scope(self) -> Scope:
        """The scope of a call that begins now."""
        scope, files = self._scope, tuple([read() for read in self._files])
        if scope.credential_files != files:
            scope = self._scope = scope._replace(credential_files=files)
        return scope

    def use_all(self, lookups: Mapping[int, LookupTuple], use: Use, *, is_batch: bool) -> None:
        """Call `use` once for each item. An error that does not concern one key is raised."""
        due: set[CachedKey] = set()
        missing: Wanted = {}
        for index, lookup in lookups.items():
            if key := self.cache.use(lookup, due):
                use(index, key)
            else:
                missing.setdefault(lookup, []).append(index)
        if due:
            self._start_renewal([key for key in due if not key.is_renewing], is_batch=is_batch)
            # A loop of cache hits would otherwise never let the renewal run.
            Tasks.pause()
        parts = split_by_request(missing, self.cache.max_uses)
        for_each(parts, lambda part: self._use_missing(part, use, is_batch=is_batch))

    def _use_missing(self, wanted: Wanted, use: Use, *, is_batch: bool) -> None:
        call_number, client, deadline = next(order), self.client, self.client._limits.deadline
        until = time.monotonic() + deadline
        for attempt in itertools.count():
            fetch = Fetch(Signal(), until)
            reserved = self.cache.reserve(wanted, fetch)
            if fetch.keys:
                self._fetch_detached(client, fetch, is_batch=is_batch)
            wanted, has_progressed = {}, False
            # Keys that have arrived come first, so that they do not expire while the call waits for others.
            for key, items in sorted(reserved, key=lambda reservation: not reservation[0].fetch.done.is_set()):
                wait_for(key.fetch, until, RETRY_SHARE * deadline)
                problem = copy.copy(key.problem)
                for index in items:
                    if problem or key.may_serve(call_number, is_retry=attempt > 0):
                        use(index, problem or key)
                        has_progressed = True
                    else:
                        wanted.setdefault(key.lookup, []).append(index)
            if not wanted:
                return
            # As in any batch, each request has the whole deadline.
            if has_progressed:
                until = time.monotonic() + deadline
            if (left := until - time.monotonic()) <= 0:
                raise too_late()
            client = self.client.with_deadline(left)

    def _start_renewal(self, keys: list[CachedKey], *, is_batch: bool) -> None:
        def renew_part(part: Wanted) -> None:
            fetch = Fetch(Signal(), time.monotonic() + self.client._limits.deadline)
            self.cache.renew([keys[index] for [index] in part.values()], fetch)
            self._fetch(self.client, fetch, is_batch=is_batch)

        def renew() -> None:
            try:
                for_each(split_by_request({key.lookup: [index] for index, key in enumerate(keys)}, 1), renew_part)
            except Exception as error:
                logging.getLogger("strongroom").info("cached data keys were not renewed: %s", error)
            finally:
                # Each key gets one renewal. If that fails, the first call after the key's expiry asks again.
                for key in keys:
                    key.renew_at = key.expires_at

        # Starting a thread lets other callers run, so the keys are marked first.
        for key in keys:
            key.is_renewing = True
        if keys and not Tasks.start_in_background(renew):
            for key in keys:
                key.is_renewing = False

    def _fetch_detached(self, client: Refusals, fetch: Fetch, *, is_batch: bool) -> None:
        """A request that other calls can share goes on if this call is cancelled, unless too many are running."""
        errors: list[Exception] = []

        def send() -> None:
            try:
                self._fetch(client, fetch, is_batch=is_batch)
            except Exception as error:
                errors.append(error)

        if not (self.cache.is_enabled and Tasks.start_detached(send)):
            send()
        cast("Signal", fetch.done).wait(math.inf)
        if errors:
            raise errors.pop()

    def _fetch(self, client: Refusals, fetch: Fetch, *, is_batch: bool) -> None:
        results: list[KeyResponse | Problem] = []
        lookups = [key.lookup for key in fetch.keys]
        try:
            if lookups:
                with current_fetch.set(fetch):
                    results = request_keys(client, lookups, is_batch=is_batch)
                # If the credential has changed, it is unknown which one the cluster accepted.
                if (scope := lookups[0].scope) != self.scope():
                    fetch.evicted.add(scope.credential_tag())
        except StrongroomError as error:
            # A batch of decryptions reports the failure of one key in that key's items.
            if not concerns_one_key(error) or (lookups[0].wrapped and not is_refusal(error)):
                fetch.error = copy.copy(error)
                raise
            results = [copy.copy(error)] * len(fetch.keys)
        finally:
            self.cache.finish(fetch, results)


def split_by_request(wanted: Wanted, max_uses: int) -> list[Wanted]:
    """Parts that need at most one request each. The cluster decrypts in batches, but makes one data key at a time."""
    if wanted and Lookup._make(next(iter(wanted))).wrapped is not None:
        return [dict(part) for part in itertools.batched(wanted.items(), BATCH_KEYS_MAX, strict=False)]
    return [
        {lookup: items[start : start + max_uses]}
        for lookup, items in wanted.items()
        for start in range(0, len(items), max_uses)
    ]


def concerns_one_key(error: StrongroomError) -> TypeGuard[Problem]:
    """Whether the items under other keys can still succeed."""
    is_refused = is_refusal(error) and not isinstance(error, Unauthenticated)
    return is_refused or isinstance(error, NotBackedUp | InternalError)


def too_late() -> Unreachable:
    """The error of a call whose time ran out while it waited for another call's request."""
    return Unreachable(["data key: no response before the deadline"], maybe_done=False)


def wait_for(fetch: Fetch, until: float, margin: float) -> None:
    """Wait for a request, and raise its error unless this call has much more time than the one that sent it."""
    if not cast("Signal", fetch.done).wait(until):
        raise too_late()
    if fetch.error and (is_refusal(fetch.error) or until < fetch.until + margin):
        raise copy.copy(fetch.error)


def for_each[T](parts: Iterable[T], work: Callable[[T], None]) -> None:
    """Work on several parts at once. After an error no further part begins, and the error is raised."""
    queue = deque(parts)
    if len(queue) <= 1:
        for part in queue:
            work(part)
        return
    errors: list[Exception] = []

    def worker() -> None:
        while not errors:
            try:
                part = queue.popleft()
            except IndexError:
                return
            try:
                work(part)
            except Exception as error:
                errors.append(error)

    try:
        Tasks.run_copies(worker, min(len(queue), CONCURRENCY_MAX))
    finally:
        queue.clear()
    if errors:
        raise errors[0]


def new_key(client: Refusals, key: str, aad: bytes, context: bytes | None) -> KeyResponse:
    """Ask the cluster for a new data key."""
    new = client._use(key, "/data-key", DataKeyRequest(8 * KEY_BYTES, aad, context=context), DataKey)
    if new.plaintext is None or len(new.plaintext) != KEY_BYTES:
        raise UnexpectedAnswer("the response has no 256-bit data key")
    return KeyResponse(new.plaintext, new.ciphertext, new.key)


def request_keys(client: Refusals, lookups: list[Lookup], *, is_batch: bool) -> list[KeyResponse | Problem]:
    """Ask the cluster. Only a batch of wrapped keys has several lookups."""
    first = lookups[0]
    if first.wrapped is None:
        return [new_key(client, first.key, first.aad, first.context)]
    items = [
        Decrypt(lookup.wrapped or b"", lookup.aad, accept_compromised=lookup.accept_compromised, context=lookup.context)
        for lookup in lookups
    ]
    results: list[Plaintext | Problem]
    if is_batch:
        results = client._batch(Plaintext, None, "/decrypt", items)
    else:
        results = [client._use(first.key, "/decrypt", items[0], Plaintext)]
    # The client has evicted the refused keys by their ids, which a damaged wrapped key does not show.
    unusable: set[Tag] = set()
    for lookup, result in zip(lookups, results, strict=True):
        if isinstance(result, Problem):
            unusable |= refused_tags(first.scope, result, lookup.key)
        elif result.compromised:
            unusable |= first.scope.key_tags(lookup.key)
    if unusable:
        evict_everywhere(unusable)
    return [checked_key(lookup, result) for lookup, result in zip(lookups, results, strict=True)]


def checked_key(lookup: Lookup, result: Plaintext | Problem) -> KeyResponse | Problem:
    """The unwrapped key, if the expected key had wrapped it."""
    if isinstance(result, Problem):
        return result
    wrapped = lookup.wrapped or b""
    if normalized(lookup.key) not in (result.key, key_id_of(wrapped)):
        return invalid("the data was encrypted under another key")
    if len(result.plaintext) != KEY_BYTES:
        return invalid("the data does not contain a 256-bit data key")
    return KeyResponse(result.plaintext, wrapped, result.key)
