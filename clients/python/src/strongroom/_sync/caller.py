# Written by generate.py from _async/caller.py: change that file.
"""Sends requests to a live node. `_search` decides to which one, and when again."""

import copy
import os
import random
import secrets
import ssl
import time
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from types import TracebackType
from typing import Any, Self

from .. import _blocking
from .._encoding import decode
from .._failure import Failure, Happened, judge
from .._http import Response, request_bytes
from .._local import ProcessLocal
from .._reloading import Reloading
from .._request import LOGIN, Answer, DryRun, PendingImport, Request, path_in, with_receipt
from .._search import CONNECT_SECONDS, Attempt, Done, Limits, Outcome, Pause, Steps, search
from .._settings import Settings, checked, checked_namespace, checked_request_id_prefix, credential_file
from .._spread import LoadBalancer
from ..problems import ConfigurationError, UnexpectedAnswer, Unreachable
from .pool import Pool
from .renewal import Renewal

DEADLINE_MIN = 0.001
ANSWER_BYTES_MAX = 128 * 1024 * 1024
"""Far above the longest answer of the API."""
PAGE_SIZE = 1000
JITTER = random.SystemRandom()
"""Forked workers share the state of any other generator, and would retry at the same moment."""


class Caller:
    """The connections to one cluster."""

    def __init__(
        self,
        addresses: str | Iterable[str] | None = None,
        *,
        token: str | None = None,
        token_file: str | os.PathLike[str] | None = None,
        cacert: str | os.PathLike[str] | ssl.SSLContext | None = None,
        namespace: str | None = None,
        client_cert: str | os.PathLike[str] | None = None,
        client_key: str | os.PathLike[str] | None = None,
        deadline: float = 30.0,
        attempt_timeout: float = 5.0,
        check_request_id: bool = True,
        load_balancing: bool = False,
    ) -> None:
        """Take what is not given from the variables of the command line, such as `STRONGROOM_ADDR`.

        - `addresses`: of some nodes, as a list or separated by commas, each as `host`, `host:port` or a URL.
        - `token_file`: a file with the token or JWT, in place of `token`.
        - `cacert`: a file with the CA certificates to trust, their PEM text, or a context of your own.
        - `namespace`: where its keys and tokens are; `default` without one.
        - `client_cert`, `client_key`: files in PEM, to authenticate with a certificate.
        - `deadline`: seconds for a call, all attempts included.
        - `attempt_timeout`: seconds to wait for a response, after which a node counts as hung unless it is answering
          other requests slowly. The wait for a free connection does not count.
        - `check_request_id`: turn it off only behind a proxy that replaces `X-Request-Id`.
        - `load_balancing`: spread cryptographic operations over all addresses.

        Files are read again when they change.
        """
        if token is not None and token_file is not None:
            raise ConfigurationError("pass either `token` or `token_file`, not both")
        settings = Settings.of(addresses, token, cacert, client_cert=client_cert, client_key=client_key)
        self._pool = Pool(settings)
        self._addresses = settings.addresses
        self._distrust, self._may_have_certificate = settings.distrust, settings.may_have_certificate
        self._certificate = settings.tls if settings.has_certificate_files else None
        self._credential: str | Reloading[str] | Renewal | None
        self._credential = settings.token if token_file is None else credential_file(token_file)
        self._namespace = checked_namespace(namespace)
        self._limits = Limits(deadline, attempt_timeout)
        self._check_request_id = check_request_id
        self._request_id_prefix = ""
        self._answered_last = [0]
        self._pending_imports: dict[object, PendingImport] = {}
        nodes = len(self._addresses)
        self._balancers = ProcessLocal(lambda: LoadBalancer(nodes, time.monotonic)) if load_balancing else None

    @property
    def addresses(self) -> list[str]:
        """The addresses, in the order in which they were given."""
        return list(self._addresses)

    def with_deadline(self, seconds: float) -> Self:
        """The same client with another time limit for a call. Both share their connections."""
        other = copy.copy(self)
        other._limits = Limits(seconds, self._limits.attempt)
        return other

    def with_token(self, token: str) -> Self:
        """The same client with another token, session or JWT. Both share their connections."""
        other = copy.copy(self)
        other._credential = checked(token.strip())
        return other

    def in_namespace(self, name: str) -> Self:
        """The same client for the keys and tokens of a namespace. Both share their connections."""
        if not name:
            raise ConfigurationError("the namespace name must not be empty")
        other = copy.copy(self)
        other._namespace = checked_namespace(name)
        return other

    def with_request_id_prefix(self, prefix: str) -> Self:
        """The same client with request ids of the form `prefix.random`, which the audit log records.

        The prefix must be 1 to 95 visible ASCII characters, and replaces an earlier one. Both share their connections.
        """
        other = copy.copy(self)
        other._request_id_prefix = f"{checked_request_id_prefix(prefix)}."
        return other

    def close(self) -> None:
        """Close the connections of this process."""
        self._pool.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._addresses})"

    def _credential_sources(self) -> tuple[object, list[Callable[[], Hashable]]]:
        """The fixed part of the credential, and a function for each part that follows a file."""
        credential = self._credential
        sources: list[Callable[[], Hashable]] = [self._certificate.get] if self._certificate else []
        if isinstance(credential, Reloading):
            sources.append(credential.get)
        elif isinstance(credential, Renewal) and credential.file:
            # A session outlives a change of its file, so both count.
            sources += [credential.file.get, credential.session_credential]
        return credential, sources

    def _ask[T](self, request: Request, kind: type[T]) -> T:
        """The answer as `kind`. Whatever is wrong with it, the error has the idempotency key."""
        with request.named_in_errors():
            answer = self._send(request)
            return with_receipt(decode(kind, answer.document()), answer.receipt)

    def _change[T](self, request: Request, kind: type[T]) -> T | None:
        """The same for a change. A dry run has no answer."""
        if not request.is_dry_run:
            return self._ask(request, kind)
        self._ask(request, DryRun)
        return None

    def _pages[T](self, kind: type[T], path: str, plural: str, query: Mapping[str, str]) -> Iterator[T]:
        query = {"page_size": str(PAGE_SIZE), **query}
        while True:
            request = Request.read(path, query)
            page = self._ask(request, dict[str, Any])
            with request.named_in_errors():
                items = [decode(kind, item) for item in decode(list[Any], page.get(plural))]
            for item in items:
                yield item
            if not (token := page.get("next_page_token")):
                return
            query = {**query, "page_token": token}

    def _send(self, request: Request) -> Answer:
        until, credential = time.monotonic() + self._limits.deadline, self._credential
        if request.path == LOGIN or not isinstance(credential, Renewal):
            return (self._search(request, until))[0]
        # A call that waits for a login must not hold a permit meanwhile.
        credential.token(until)
        answer, token = self._search(request, until)
        if not answer.is_unauthenticated():
            return answer
        # Safe for a change too: `search` raises if an earlier attempt may have made it.
        credential.discard(token)
        credential.token(until)
        return (self._search(request, until))[0]

    def _token(self, until: float) -> str | None:
        credential = self._credential
        if isinstance(credential, Renewal):
            return credential.token(until)
        return credential.get() if isinstance(credential, Reloading) else credential

    def _acquire(self, until: float, *, has_priority: bool = False) -> _blocking.Semaphore:
        """Wait for a permit to use a connection. Release it on the result."""
        permits = self._pool.permits(has_priority=has_priority)
        if not permits.acquire(until):
            why = "other calls used all connections of this client until the deadline"
            raise Unreachable([f"{address}: {why}" for address in self._addresses], maybe_done=False)
        return permits

    def _search(self, request: Request, until: float) -> tuple[Answer, str | None]:
        """The final answer, and the token that was sent."""
        is_login = request.path == LOGIN
        balancer = self._balancers.get() if self._balancers and request.is_operation() else None
        permits, has_permit = self._acquire(until, has_priority=is_login), True
        try:
            # The token and the node are chosen after the wait, during which both may have been replaced.
            token = None if is_login else self._token(until)
            steps, outcome = self._steps(request, until, balancer), None
            while not isinstance(step := steps.send(outcome), Done):
                outcome = None
                if isinstance(step, Pause):
                    permits.release()
                    has_permit = False
                    _blocking.sleep(step.seconds)
                    # This fails only at the deadline, when the next step ends the call.
                    has_permit = permits.acquire(until + DEADLINE_MIN)
                    continue
                started_at = time.monotonic()
                try:
                    outcome = self._attempt(step, request, token, until)
                finally:
                    if balancer:
                        # Cancelling counts as a failure: a caller's own timeout may end every attempt that hangs.
                        is_healthy = isinstance(outcome, Answer) and not outcome.is_server_error()
                        balancer.finish(step.node, time.monotonic() - started_at, is_healthy=is_healthy)
        finally:
            if has_permit:
                permits.release()
        # Stale reads would go back in time if they followed the operations.
        if not balancer:
            self._answered_last[0] = step.node
        if not (token or self._may_have_certificate or is_login):
            step.answer.raise_for_no_token()
        return step.answer, token

    def _steps(self, request: Request, until: float, balancer: LoadBalancer | None) -> Steps:
        return search(
            self._addresses,
            self._answered_last[0],
            Limits(max(until - time.monotonic(), DEADLINE_MIN), self._limits.attempt + request.extra_seconds),
            is_change=request.idempotency_key is not None and not request.is_dry_run,
            clock=time.monotonic,
            is_repeated=request.is_repeated,
            is_divisible=request.is_divisible,
            choose=balancer.begin if balancer else None,
            jitter=JITTER.random,
        )

    def _once(self, address: str | None, request: Request) -> Answer:
        """Ask one node, once: this one, or the one that answered last."""
        if address is not None and address not in self._addresses:
            raise ConfigurationError(f"{address!r} must be one of the client's addresses: {self._addresses}")
        node = self._answered_last[0] if address is None else self._addresses.index(address)
        # Without a login, which needs a quorum.
        token = self._credential if isinstance(self._credential, str) else None
        until, limit = time.monotonic() + self._limits.deadline, self._limits.attempt
        permits = self._acquire(until, has_priority=True)
        try:
            outcome = self._attempt(Attempt(node, limit, min(limit, CONNECT_SECONDS)), request, token, until)
        finally:
            permits.release()
        if isinstance(outcome, Failure):
            raise Unreachable([f"{self._addresses[node]}: {outcome.why}"], maybe_done=False)
        return outcome

    def _attempt(self, attempt: Attempt, request: Request, token: str | None, until: float) -> Outcome:
        if self._pool.is_closed:
            return Failure(Happened.HOPELESS, "the client is closed")
        try:
            connection = self._pool.take(attempt, until)
        except OSError as error:
            return judge(error, self._distrust, is_sent=False)
        request_id, response, is_reusable = self._new_request_id(), Response(request.method), False
        try:
            if time.monotonic() >= until:
                return Failure(Happened.NOTHING, "the deadline passed before the request was sent")
            timer = self._pool.start_timer(attempt.node, attempt.limit, until)
            connection.send(self._request_bytes(attempt.node, request, token, request_id), timer)
            while not response.is_complete:
                connection.receive(response, timer)
                if response.received_bytes > ANSWER_BYTES_MAX:
                    return Failure(Happened.UNKNOWN, f"the response has more than {ANSWER_BYTES_MAX} bytes")
            timer.record_response()
            self._verify_request_id(response, request_id)
            answer = Answer.of(response)
            # Only a new connection can present a renewed certificate, or reach another node behind the same address.
            is_certificate_rejected = self._may_have_certificate and answer.is_unauthenticated()
            is_reusable = response.keeps_alive and not (is_certificate_rejected or answer.sends_elsewhere())
            return answer
        except OSError as error:
            return judge(error, self._distrust, is_sent=True)
        finally:
            self._pool.give_back(attempt.node, connection, is_reusable=is_reusable)

    def _new_request_id(self) -> str:
        # From the system's generator: forked workers may share the state of any other.
        return self._request_id_prefix + secrets.token_hex(16)

    def _request_bytes(self, node: int, request: Request, token: str | None, request_id: str) -> bytes:
        headers = {**request.headers, "X-Request-Id": request_id}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        host = self._addresses[node].removeprefix("https://").removesuffix(":443")
        return request_bytes(request.method, path_in(self._namespace, request.path), host, headers, request.content)

    def _verify_request_id(self, response: Response, sent: str) -> None:
        # A proxy's own error page has no id, and some proxies add theirs beside the node's.
        echoed = response.headers.get(b"x-request-id")
        if self._check_request_id and echoed is not None and sent.encode() not in echoed:
            raise UnexpectedAnswer(
                f"the response does not belong to request {sent}: it has another X-Request-Id. "
                "If a proxy replaces this header, configure it to keep the header, or pass check_request_id=False"
            )
