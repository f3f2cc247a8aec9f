# Written by generate.py from _async/client.py: change that file.
"""The client, which joins its parts and gives access to the others."""

from collections.abc import Mapping
from typing import Any

from .._encoding import decode
from .._key_cache import CacheLimits
from .._request import Request, consistency, with_query
from ..models import Cluster, Health
from .agreement import Agreement
from .api import Api
from .encryption import Encryption
from .envelope import Envelope
from .envelope_refusals import Refusals
from .envelopes import Envelopes
from .keys import Keys
from .sessions import Sessions
from .signing import Signing
from .tokens import Tokens
from .wrapping import Wrapping


class Client(Refusals, Encryption, Signing, Agreement, Wrapping, Sessions):
    """A client of one cluster.

    It stays with the node that answered last, tries the next one when that node fails, and repeats what may be
    repeated until its deadline. Make one and share it between threads.
    """

    @property
    def keys(self) -> Keys:
        """Create, read and change keys."""
        return Keys(self)

    @property
    def tokens(self) -> Tokens:
        """Create, list and revoke tokens."""
        return Tokens(self)

    @property
    def api(self) -> Api:
        """Every route of the API, under its `operationId`, with JSON in and out."""
        return Api(self)

    def envelopes(self, *, cache: CacheLimits | None = None) -> Envelopes:
        """Encrypt values and files locally, under data keys that any keys wrap. Needs the package `cryptography`.

        With `cache`, data keys are reused, so keep the returned object. **A cached key outlives a revocation** by up
        to `cache.max_age`, and its uses are not in the audit log.
        """
        return Envelopes(self, cache)

    def envelope(self, key: str, *, cache: CacheLimits | None = None) -> Envelope:
        """The same as `envelopes`, for one key."""
        return Envelope(self, key, cache)

    def cluster(self, *, stale: bool = False) -> Cluster:
        """The status of the cluster, as its leader sees it; with `stale`, as the asked node does, also without one."""
        return self._ask(Request.read("/v1/cluster", consistency(stale)), Cluster)

    def health(self, address: str | None = None) -> Health:
        """The status of one node, whether it can serve or not: one of `addresses`, or the one that answered last."""
        return decode(Health, (self._once(address, Request.read("/v1/sys/health"))).json())

    def call(
        self,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        query: Mapping[str, str] | None = None,
        idempotency_key: str | None = None,
    ) -> Any:
        """Send a request that has no method here, and return its answer as JSON.

        Everything but GET is sent as a change, with an `Idempotency-Key`. Do not send what the cluster would do twice
        all the same: a transfer of the leadership, or a snapshot.
        """
        if method == "GET":
            return self._ask(Request.read(path, query), object)
        path = with_query(path, query)
        return self._ask(Request.change(method, path, body, idempotency_key=idempotency_key), object)
