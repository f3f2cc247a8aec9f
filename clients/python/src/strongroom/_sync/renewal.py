# Written by generate.py from _async/renewal.py: change that file.
"""The session of a client that logs in by itself."""

import math
import time
from collections.abc import Callable
from contextlib import ExitStack

from .. import _blocking
from .._local import ProcessLocal
from ..models import Session
from ..problems import StrongroomError, Unreachable

RENEW_AFTER = 0.9
"""The share of a session's lifetime after which it is replaced."""


class Renewal:
    """Concurrent calls share one login. A forked child keeps the session, since a secret may be good for one login."""

    def __init__(self, login: Callable[[float], Session]) -> None:
        """`login` takes its time limit in seconds."""
        self._lock = ProcessLocal(lambda: _blocking.Semaphore(1))
        self._login = login
        self._token: str | None = None
        self._renew_at = math.inf

    def token(self, until: float) -> str:
        """The token to send. `until` is the call's deadline on the monotonic clock."""
        token = self._token
        if token is None:
            return self.replace(None, until)
        if time.time() < self._renew_at:
            return token
        # One call renews early, in half of its time. The session still serves the others, and this one on failure.
        self._renew_at = math.inf
        try:
            return self.replace(token, (time.monotonic() + until) / 2)
        except StrongroomError:
            return token

    def replace(self, old: str | None, until: float) -> str:
        """Log in, unless another call has replaced `old` already."""
        late = Unreachable(["login: no session before the deadline"], maybe_done=False)
        with ExitStack() as stack:
            try:
                with _blocking.fail_after(until - time.monotonic()):
                    stack.enter_context(self._lock.get(_blocking.event_loop()))
            except TimeoutError:
                raise late from None
            if self._token is not None and self._token != old:
                return self._token
            if (left := until - time.monotonic()) <= 0:
                raise late
            session = self._login(left)
            lifetime = session.expires_at.timestamp() - time.time()
            # With a clock that runs ahead every session looks expired. Then only a 401 ends it.
            self._renew_at = time.time() + RENEW_AFTER * lifetime if lifetime > 0 else math.inf
            self._token = session.token
            return session.token
