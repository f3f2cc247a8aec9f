"""Evicts cached data keys when the cluster refuses any call of a client or its views."""

from collections.abc import Sequence

from .._key_cache import Scope, Tag, evict_everywhere, is_refusal, refused_tags
from .._request import LOGIN, Answer, Request
from ..problems import Problem, Unauthenticated
from .uses import AsyncUses


class AsyncRefusals(AsyncUses):
    """The part of the client that watches responses for refusals."""

    def _scope(self) -> Scope:
        """Without the content of the credential's files."""
        return Scope(self._pool, self._namespace or "default", self._credential_sources()[0])

    async def _send(self, request: Request) -> Answer:
        try:
            answer = await super()._send(request)
        except Unauthenticated:
            evict_everywhere({self._scope().credential_tag()})
            raise
        # A login presents a credential other than this client's.
        if answer.is_unauthenticated() and request.path != LOGIN:
            evict_everywhere({self._scope().credential_tag()})
        return answer

    async def _use[T](self, key: str, verb: str, item: object, kind: type[T]) -> T:
        try:
            return await super()._use(key, verb, item, kind)
        except Problem as problem:
            self._evict_refused(key, [item], [problem])
            raise

    async def _batch[T](self, kind: type[T], key: str | None, verb: str, items: Sequence[object]) -> list[T | Problem]:
        try:
            results = await super()._batch(kind, key, verb, items)
        except Problem as problem:
            self._evict_refused(key, items, [problem] * len(items))
            raise
        self._evict_refused(key, items, results)
        return results

    def _evict_refused(self, key: str | None, items: Sequence[object], results: Sequence[object]) -> None:
        tags: set[Tag] = set()
        for item, result in zip(items, results, strict=True):
            if isinstance(result, Problem) and is_refusal(result) and not isinstance(result, Unauthenticated):
                tags |= refused_tags(self._scope(), result, key, item)
        if tags:
            evict_everywhere(tags)
