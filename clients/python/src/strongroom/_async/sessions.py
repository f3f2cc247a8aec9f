"""Sessions, and who a caller is."""

from datetime import timedelta
from types import NoneType

from .. import models
from .._encoding import without_none
from .._request import Request
from ..models import LoginMethod, Session
from .caller import AsyncCaller


class AsyncSessions(AsyncCaller):
    """The part of a client that logs in and out."""

    async def login(
        self,
        method: LoginMethod,
        *,
        jwt: str | None = None,
        secret: str | None = None,
        issuer: str | None = None,
        ttl: timedelta | None = None,
    ) -> Session:
        """Exchange a credential for a session. This client stays as it is: `with_token` gives one that uses it.

        `jwt` and `kubernetes` take `jwt`, `machine` takes `secret`, and `certificate` that of the client. Log in again
        before `expires_at`. A login with a secret is not repeated, since the secret may be good for one only.
        """
        shown = {name: text.strip() for name, text in without_none({"jwt": jwt, "secret": secret}).items()}
        body = without_none({"method": method, "issuer": issuer, "ttl": ttl, **shown})
        return await self._ask(Request.login(body), Session)

    async def logout(self) -> None:
        """End the session that this client uses."""
        await self._ask(Request.change("POST", "/v1/auth/logout"), NoneType)

    async def whoami(self) -> models.Caller:
        """As whom this client calls, and with which roles."""
        return await self._ask(Request.read("/v1/auth/self"), models.Caller)
