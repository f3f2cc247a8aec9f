# Written by generate.py from _async/envelopes.py: change that file.
"""Envelope encryption: data is encrypted locally, under data keys that only the cluster can unwrap."""

import copy
from collections.abc import Iterable
from typing import Any, Self

lazy from cryptography.exceptions import InvalidTag

from .._envelope_format import (
    BODY_MIN,
    LENGTH_BYTES,
    MODIFIED,
    NONCE_BYTES,
    PLAINTEXT_MAX,
    invalid,
    require_cryptography,
    seal,
    unseal,
    with_wrapped_key,
    wrapped_key,
)
from .._envelope_item import EnvelopeItem, check_key, checked_items, copy_bytes
from .._key_cache import CachedKey, CacheLimits, KeyCache, LookupTuple
from .._rewrap_memo import shared_result
from .._stream_base import Opening, StreamBase
from .._stream_format import DAMAGED, START_BYTES, ChunkCipher, header_size, new_header, wrapped_key_of
from ..models import Ciphertext, Reencrypt
from ..problems import CryptographicFailure, Problem
from .envelope_file import CallerFile
from .envelope_keys import DataKeys, concerns_one_key, for_each, new_key
from .envelope_reader import EnvelopeReader
from .envelope_refusals import Refusals
from .envelope_writer import EnvelopeWriter

SMALL_BYTES = 128 * 1024
"""Up to this size, copying an envelope's body costs less than the general way to decrypt it."""


class Envelopes:
    """What `client.envelopes` returns. Share it between threads. A forked child starts with an empty cache.

    Each call takes a key by name or as `id:` and its id, and rejects data that was encrypted under another key.
    """

    def __init__(self, client: Refusals, cache: CacheLimits | None = None) -> None:
        if not isinstance(cache, CacheLimits | None):
            raise TypeError(f"cache must be CacheLimits or None, not {type(cache).__name__}")
        require_cryptography()
        self._keys = DataKeys(client, KeyCache(cache))

    def with_client(self, client: Refusals) -> Self:
        """The same cache, used through another view of the client. Namespaces and credentials share no keys."""
        if not isinstance(client, Refusals):
            raise TypeError(f"client must be {type(self._keys.client).__name__}, not {type(client).__name__}")
        other = copy.copy(self)
        other._keys = DataKeys(client, self._keys.cache)
        return other

    def clear_cache(self, key: str | None = None) -> None:
        """Forget this process's cached data keys, including those that running calls are still fetching.

        With `key`, forget only those of that key in the client's namespace.
        """
        if key is None:
            self._keys.cache.clear()
        else:
            check_key(key)
            self._keys.cache.evict(self._keys.scope().key_tags(key))

    def encrypt(
        self, key: str, plaintext: bytes, *, aad: bytes = b"", local_aad: bytes = b"", context: bytes | None = None
    ) -> bytes:
        """Encrypt less than 2 GiB. Decryption needs the same `aad` and `local_aad`; neither is stored.

        `aad` goes to the cluster, where policies see it, and each value has its own data key. `local_aad` stays in
        this process, so messages that differ only in it can share a cached key. A derived key needs a `context`.
        """
        keys = self._keys
        # A cache hit with immutable arguments needs none of the work of a batch.
        if (
            type(plaintext) is type(aad) is type(local_aad) is bytes
            and (context is None or type(context) is bytes)
            and len(plaintext) <= PLAINTEXT_MAX
            and (cached := keys.cache.use((keys.fixed_scope or keys.scope(), key, aad, context, None, False)))
        ):
            return seal(cached.cipher, cached.prefix, plaintext, local_aad)
        item = EnvelopeItem(key, copy_bytes("plaintext", plaintext), aad, local_aad, context=context)
        return only(self.encrypt_many([item]))

    def decrypt(
        self,
        key: str,
        envelope: bytes,
        *,
        aad: bytes = b"",
        local_aad: bytes = b"",
        accept_compromised: bool = False,
        context: bytes | None = None,
    ) -> bytes:
        """Decrypt what `encrypt` returned. Raises `CryptographicFailure` if it, the key or either `aad` differs."""
        keys = self._keys
        # For a small envelope, calling `wrapped_key` and `unseal` would take half as long as the cipher itself.
        if (
            type(envelope) is type(aad) is type(local_aad) is bytes
            and (context is None or type(context) is bytes)
            and BODY_MIN < (size := len(envelope)) < SMALL_BYTES
            and (start := LENGTH_BYTES + 256 * envelope[0] + envelope[1]) + BODY_MIN <= size
        ):
            scope, end = keys.fixed_scope or keys.scope(), start + NONCE_BYTES
            if cached := keys.cache.use((scope, key, aad, context, envelope[LENGTH_BYTES:start], accept_compromised)):
                try:
                    return cached.cipher.decrypt(envelope[start:end], envelope[end:], local_aad)
                except InvalidTag:
                    raise invalid(MODIFIED) from None
        envelope = copy_bytes("envelope", envelope)
        item = EnvelopeItem(key, envelope, aad, local_aad, context=context, accept_compromised=accept_compromised)
        return only(self._decrypt([item], is_batch=False))

    def rewrap(
        self,
        key: str,
        envelope: bytes,
        *,
        aad: bytes = b"",
        to_key: str | None = None,
        to_aad: bytes | None = None,
        accept_compromised: bool = False,
        context: bytes | None = None,
        to_context: bytes | None = None,
    ) -> bytes:
        """Wrap the envelope's data key again: under the primary version, another key or another `aad`.

        The data key stays the same and does not leave the cluster. If it may have leaked, decrypt and encrypt instead.
        Envelopes that shared a wrapped key still share one, and an envelope that is up to date is returned unchanged.
        """
        check_key(key)
        envelope, client = copy_bytes("envelope", envelope), self._keys.client
        request = Reencrypt(wrapped_key(envelope), aad, to_key, to_aad, accept_compromised, context, to_context)
        new = client._use(key, "/reencrypt", request, Ciphertext)
        return with_wrapped_key(envelope, request.ciphertext, shared_result(client.addresses, request, new))

    def encrypt_many(self, items: Iterable[EnvelopeItem]) -> list[bytes | Problem]:
        """Encrypt any number of items under any keys, and request the missing data keys concurrently.

        An item that the cluster refuses has its problem in its place. An error that is raised concerns all items.
        """
        found, scope = checked_items(items), self._keys.scope()
        if (size := max((len(item.data) for item in found), default=0)) > PLAINTEXT_MAX:
            raise ValueError(f"plaintext must be at most {PLAINTEXT_MAX} bytes, not {size}")
        results: dict[int, bytes | Problem] = {}

        def use(index: int, key: CachedKey | Problem) -> None:
            item = found[index]
            results[index] = (
                key if isinstance(key, Problem) else seal(key.cipher, key.prefix, item.data, item.local_aad)
            )

        lookups = {index: (scope, item.key, item.aad, item.context, None, False) for index, item in enumerate(found)}
        self._keys.use_all(lookups, use, is_batch=True)
        return [results[index] for index in range(len(found))]

    def decrypt_many(self, items: Iterable[EnvelopeItem]) -> list[bytes | Problem]:
        """Decrypt any number of items under any keys, with one request for up to 1,000 missing data keys.

        An item that is damaged or refused has its problem in its place. An error that is raised concerns all items.
        """
        return self._decrypt(checked_items(items), is_batch=True)

    def rewrap_many(self, items: Iterable[EnvelopeItem]) -> list[bytes | Problem]:
        """Rewrap any number of items, with one batch for each key that they are under. The batches run concurrently.

        An item that is damaged or refused has its problem in its place. An error that is raised concerns all items.
        """
        found, client = checked_items(items), self._keys.client
        results: dict[int, bytes | Problem] = {}
        batches: dict[str, dict[tuple[Any, ...], list[int]]] = {}
        for index, item in enumerate(found):
            try:
                fields = (wrapped_key(item.data), item.aad, item.to_key, item.to_aad, item.accept_compromised)
                batches.setdefault(item.key, {}).setdefault((*fields, item.context, item.to_context), []).append(index)
            except CryptographicFailure as problem:
                results[index] = problem.with_traceback(None)

        def rewrap_batch(key: str) -> None:
            requests = [Reencrypt(*fields) for fields in batches[key]]
            try:
                responses = client._batch(Ciphertext, key, "/reencrypt", requests)
            except Problem as problem:
                if not concerns_one_key(problem):
                    raise
                responses = [copy.copy(problem)] * len(requests)
            for request, response, indexes in zip(requests, responses, batches[key].values(), strict=True):
                if isinstance(response, Problem):
                    results.update(dict.fromkeys(indexes, response))
                    continue
                new = shared_result(client.addresses, request, response)
                for index in indexes:
                    results[index] = with_wrapped_key(found[index].data, request.ciphertext, new)

        for_each(batches, rewrap_batch)
        return [results[index] for index in range(len(found))]

    def writer(
        self, key: str, file: object, *, aad: bytes = b"", context: bytes | None = None
    ) -> Opening[EnvelopeWriter]:
        """A binary file that encrypts into `file` under a new data key, in the format of `strongroom encrypt`.

        Use it in a `with` block, whose end completes and flushes `file`. That stays open if you still refer to it.
        """
        item, sink = EnvelopeItem(key, b"", aad, context=context), CallerFile(file, "write")
        # Only the caller's references may keep the file open.
        del file
        return StreamBase.opening(self._open_writer(item, sink))

    def reader(
        self,
        key: str,
        file: object,
        *,
        aad: bytes = b"",
        accept_compromised: bool = False,
        context: bytes | None = None,
    ) -> Opening[EnvelopeReader]:
        """A binary file that decrypts `file` from its current position to its end.

        If `file` is seekable, so is the reader, which then verifies the last chunk at once. `file` stays open if you
        still refer to it.
        """
        item = EnvelopeItem(key, b"", aad, context=context, accept_compromised=accept_compromised)
        source = CallerFile(file, "read")
        del file
        return StreamBase.opening(self._open_reader(item, source))

    def _decrypt(self, items: list[EnvelopeItem], *, is_batch: bool) -> list[bytes | Problem]:
        scope = self._keys.scope()
        results: dict[int, bytes | Problem] = {}
        lookups: dict[int, LookupTuple] = {}
        for index, item in enumerate(items):
            try:
                lookups[index] = (
                    scope,
                    item.key,
                    item.aad,
                    item.context,
                    wrapped_key(item.data),
                    item.accept_compromised,
                )
            except CryptographicFailure as problem:
                results[index] = problem.with_traceback(None)

        def use(index: int, key: CachedKey | Problem) -> None:
            if isinstance(key, Problem):
                results[index] = key
                return
            try:
                results[index] = unseal(
                    key.cipher, items[index].data, key.lookup.wrapped or b"", items[index].local_aad
                )
            except CryptographicFailure as problem:
                results[index] = problem.with_traceback(None)

        self._keys.use_all(lookups, use, is_batch=is_batch)
        return [results[index] for index in range(len(items))]

    def _open_writer(self, item: EnvelopeItem, sink: CallerFile) -> EnvelopeWriter:
        try:
            key = new_key(self._keys.client, item.key, item.aad, item.context)
            header = new_header(key.wrapped)
            sink.write(header)
            return EnvelopeWriter(sink, ChunkCipher(key.plaintext, header))
        except BaseException:
            sink.release()
            raise

    def _open_reader(self, item: EnvelopeItem, source: CallerFile) -> EnvelopeReader:
        ciphers: list[ChunkCipher | Problem] = []

        def use(_: int, key: CachedKey | Problem) -> None:
            ciphers.append(key if isinstance(key, Problem) else ChunkCipher(key.plaintext, header))

        try:
            header = source.read(START_BYTES)
            size = header_size(header)
            header += source.read(size - START_BYTES)
            if len(header) != size:
                raise invalid(DAMAGED)
            wrapped = wrapped_key_of(header)
            lookup = (self._keys.scope(), item.key, item.aad, item.context, wrapped, item.accept_compromised)
            self._keys.use_all({0: lookup}, use, is_batch=False)
            reader = EnvelopeReader(source, only(ciphers))
            reader._verify_end()
        except BaseException:
            source.release()
            raise
        return reader


def only[T](results: list[T | Problem]) -> T:
    """The result of a call with one item. Its problem is raised."""
    [result] = results
    if isinstance(result, Problem):
        raise result
    return result
