"""The session of a client that logs in by itself."""

import copy
import math
import time
from collections.abc import Awaitable, Callable

from .. import _nonblocking
from .._local import ProcessLocal
from .._reloading import Reloading
from .._settings import checked
from ..models import Session
from ..problems import Problem, StrongroomError, Unreachable

RENEW_AFTER = 0.9
"""The share of a session's lifetime after which it is replaced."""
FIRST_SERVER_ERROR = 500


class AsyncRenewal:
    """Concurrent calls share one login. A forked child keeps the session, since a secret may be good for one login."""

    def __init__(self, login: Callable[[float, str | None], Awaitable[Session]], file: Reloading[str] | None) -> None:
        """`login` takes its time limit in seconds, and the content of `file`, which holds the credential."""
        self.file = file
        self._file_content: str | None = None
        self._lock = ProcessLocal(lambda: _nonblocking.Semaphore(1))
        self._login = login
        self._token: str | None = None
        self._renew_at = math.inf
        self._refusal: Problem | None = None

    async def token(self, until: float) -> str:
        """The token to send. `until` is the call's deadline on the monotonic clock."""
        token = self._token
        if token is None:
            return await self._replace(None, until)
        if time.time() < self._renew_at:
            return token
        # One call renews early, in half of its time. The session still serves the others, and this one on failure.
        self._renew_at = math.inf
        try:
            return await self._replace(token, (time.monotonic() + until) / 2)
        except StrongroomError:
            return token

    def session_credential(self) -> str | None:
        """The content of the file from which the session was made, or from which the next one will be."""
        return self.file.get() if self.file and self._token is None else self._file_content

    def discard(self, token: str | None) -> None:
        """Stop sending a token that the cluster has rejected."""
        if self._token == token:
            self._token = None

    async def _replace(self, old: str | None, until: float) -> str:
        """Log in, unless another call replaces `old` or is refused while this one waits."""
        late = Unreachable(["login: no session before the deadline"], maybe_done=False)
        lock, earlier_refusal = self._lock.get(_nonblocking.event_loop()), self._refusal
        if not await lock.acquire(until):
            raise late
        try:
            if self._token is not None and self._token != old:
                return self._token
            if self._refusal is not None and self._refusal is not earlier_refusal:
                raise copy.copy(self._refusal)
            if (left := until - time.monotonic()) <= 0:
                raise late
            content = self.file.get() if self.file else None
            try:
                session = await self._login(left, content)
            except Problem as problem:
                # A waiting call with a later deadline may outlast an outage, but would get the same refusal.
                if problem.status < FIRST_SERVER_ERROR:
                    self._refusal = copy.copy(problem)
                raise
            lifetime = session.expires_at.timestamp() - time.time()
            # With a clock that runs ahead every session looks expired. Then only a 401 ends it.
            self._renew_at = time.time() + RENEW_AFTER * lifetime if lifetime > 0 else math.inf
            self._file_content, self._token = content, checked(session.token)
            return session.token
        finally:
            lock.release()
