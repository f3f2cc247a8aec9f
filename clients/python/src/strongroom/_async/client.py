"""The client, which joins its parts and gives access to the others."""

from collections.abc import Mapping
from typing import Any

from .._encoding import decode
from .._key_cache import CacheLimits
from .._request import Request, consistency, with_query
from ..models import Cluster, Health
from .agreement import AsyncAgreement
from .api import AsyncApi
from .encryption import AsyncEncryption
from .envelope import AsyncEnvelope
from .envelope_refusals import AsyncRefusals
from .envelopes import AsyncEnvelopes
from .keys import AsyncKeys
from .sessions import AsyncSessions
from .signing import AsyncSigning
from .tokens import AsyncTokens
from .wrapping import AsyncWrapping


class AsyncClient(AsyncRefusals, AsyncEncryption, AsyncSigning, AsyncAgreement, AsyncWrapping, AsyncSessions):
    """A client of one cluster, for `async` programs.

    It stays with the node that answered last, tries the next one when that node fails, and repeats what may be
    repeated until its deadline. Make one and share it between tasks.
    """

    @property
    def keys(self) -> AsyncKeys:
        """Create, read and change keys."""
        return AsyncKeys(self)

    @property
    def tokens(self) -> AsyncTokens:
        """Create, list and revoke tokens."""
        return AsyncTokens(self)

    @property
    def api(self) -> AsyncApi:
        """Every route of the API, under its `operationId`, with JSON in and out."""
        return AsyncApi(self)

    def envelopes(self, *, cache: CacheLimits | None = None) -> AsyncEnvelopes:
        """Encrypt values and files locally, under data keys that any keys wrap. Needs the package `cryptography`.

        With `cache`, data keys are reused, so keep the returned object. **A cached key outlives a revocation** by up
        to `cache.max_age`, and its uses are not in the audit log.
        """
        return AsyncEnvelopes(self, cache)

    def envelope(self, key: str, *, cache: CacheLimits | None = None) -> AsyncEnvelope:
        """The same as `envelopes`, for one key."""
        return AsyncEnvelope(self, key, cache)

    async def cluster(self, *, stale: bool = False) -> Cluster:
        """The status of the cluster, as its leader sees it; with `stale`, as the asked node does, also without one."""
        return await self._ask(Request.read("/v1/cluster", consistency(stale)), Cluster)

    async def health(self, address: str | None = None) -> Health:
        """The status of one node, whether it can serve or not: one of `addresses`, or the one that answered last."""
        return decode(Health, (await self._once(address, Request.read("/v1/sys/health"))).json())

    async def call(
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
            return await self._ask(Request.read(path, query), object)
        path = with_query(path, query)
        return await self._ask(Request.change(method, path, body, idempotency_key=idempotency_key), object)
