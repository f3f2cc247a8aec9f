# Written by generate.py from _async/envelope_refusals.py: change that file.
"""Evicts cached data keys when a response to any call of a client or its views makes them unusable."""

from .._eviction import evicted_tags
from .._key_cache import Scope, evict_everywhere, has_caches
from .._request import LOGIN, Answer, Request
from ..problems import Unauthenticated
from .uses import Uses


class Refusals(Uses):
    """The part of the client that watches responses for refusals, and for names that pass to another key."""

    def _scope(self) -> Scope:
        """Without the content of the credential's files."""
        return Scope(self._pool, self._namespace or "default", self._credential_sources()[0])

    def _send(self, request: Request) -> Answer:
        try:
            answer = super()._send(request)
        except Unauthenticated:
            evict_everywhere({self._scope().credential_tag()})
            raise
        # A login presents a credential other than this client's.
        if answer.is_unauthenticated() and request.path != LOGIN:
            evict_everywhere({self._scope().credential_tag()})
        elif has_caches() and (tags := evicted_tags(self._scope(), request, answer)):
            evict_everywhere(tags)
        return answer
