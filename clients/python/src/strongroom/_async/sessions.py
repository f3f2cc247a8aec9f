"""Sessions, and who a caller is."""

import copy
from datetime import timedelta
from types import NoneType
from typing import Self

from .. import models
from .._encoding import without_none
from .._request import Request, with_receipt
from .._settings import File, credential_file
from ..models import LoginMethod, Session
from ..problems import ConfigurationError, Unauthenticated
from .caller import AsyncCaller
from .renewal import AsyncRenewal


class AsyncSessions(AsyncCaller):
    """The part of a client that logs in and out."""

    def with_login(
        self,
        method: LoginMethod,
        *,
        jwt: str | None = None,
        jwt_file: File | None = None,
        secret: str | None = None,
        secret_file: File | None = None,
        issuer: str | None = None,
        ttl: timedelta | None = None,
    ) -> Self:
        """The same client, logging in at its first call and again whenever its session ends.

        The arguments are those of `login`. Each login uses the current content of `jwt_file` or `secret_file`.
        """
        given = list(without_none({"jwt": jwt, "jwt_file": jwt_file, "secret": secret, "secret_file": secret_file}))
        needed = {"certificate": None, "machine": "secret", "token": "secret", "link": "secret"}.get(method, "jwt")
        if [name.removesuffix("_file") for name in given] != ([needed] if needed else []):
            expected = f"either `{needed}` or `{needed}_file`" if needed else "no JWT or secret"
            raise ConfigurationError(f"a {method} login takes {expected}; got {', '.join(given) or 'neither'}")
        file = secret_file if jwt_file is None else jwt_file

        async def login(seconds: float, content: str | None) -> Session:
            return await self.with_deadline(seconds).login(
                method,
                jwt=jwt if jwt_file is None else content,
                secret=secret if secret_file is None else content,
                issuer=issuer,
                ttl=ttl,
            )

        other = copy.copy(self)
        other._credential = AsyncRenewal(login, None if file is None else credential_file(file))
        return other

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

        `jwt` and `kubernetes` take `jwt`, `machine`, `token` and `link` take `secret`, and `certificate` that of the
        client. `with_login` also renews it. A login with a secret is not repeated, since the secret may be good for one
        only.
        """
        shown = {name: text.strip() for name, text in without_none({"jwt": jwt, "secret": secret}).items()}
        body = without_none({"method": method, "issuer": issuer, "ttl": ttl, **shown})
        try:
            return await self._ask(Request.login(body), Session)
        except Unauthenticated as problem:
            if method != "machine":
                raise
            detail = f"{problem.detail or problem.title}; machine secrets expire, so you may need to create a new one"
            raise with_receipt(Unauthenticated({**problem.args[0], "detail": detail}), problem.receipt) from None

    async def logout(self) -> None:
        """End the session that this client uses. A client from `with_login` logs in again at its next call."""
        await self._ask(Request.change("POST", "/v1/auth/logout"), NoneType)

    async def whoami(self) -> models.Caller:
        """As whom this client calls, and with which roles."""
        return await self._ask(Request.read("/v1/auth/self"), models.Caller)
