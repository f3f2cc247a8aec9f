"""Sends requests to a live node. `_search` decides to which one, and when again."""

import copy
import os
import secrets
import ssl
import time
from collections.abc import AsyncIterator, Iterable, Mapping
from types import TracebackType
from typing import Any, Self

import httpx

from .. import _nonblocking
from .._encoding import decode
from .._failure import Failure, Happened, judge
from .._local import ProcessLocal
from .._reloading import Reloading
from .._request import LOGIN, Answer, DryRun, PendingImport, Request, path_in, with_receipt
from .._search import Attempt, Done, Limits, Outcome, Pause, search
from .._settings import Settings, checked, checked_namespace, checked_request_id_prefix, credential_file
from .._spread import LoadBalancer
from ..problems import ConfigurationError, UnexpectedAnswer, Unreachable
from .pool import AsyncPool
from .renewal import AsyncRenewal

CONNECT_SECONDS = 1.0
DEADLINE_MIN = 0.001
ANSWER_BYTES_MAX = 128 * 1024 * 1024
"""Far above the longest answer of the API."""
PAGE_SIZE = 1000


class AsyncCaller:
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
        - `attempt_timeout`: seconds for one attempt. A node that exceeds it counts as hung.
        - `check_request_id`: turn it off only behind a proxy that replaces `X-Request-Id`.
        - `load_balancing`: spread cryptographic operations over all addresses.

        Files are read again when they change.
        """
        if token is not None and token_file is not None:
            raise ConfigurationError("pass either `token` or `token_file`, not both")
        settings = Settings.of(addresses, token, cacert, client_cert=client_cert, client_key=client_key)
        self._pool = AsyncPool(settings)
        self._addresses = settings.addresses
        self._distrust, self._may_have_certificate = settings.distrust, settings.may_have_certificate
        self._credential: str | Reloading[str] | AsyncRenewal | None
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

    async def aclose(self) -> None:
        """Close the connections of this process."""
        await self._pool.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.aclose()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._addresses})"

    async def _ask[T](self, request: Request, kind: type[T]) -> T:
        """The answer as `kind`. Whatever is wrong with it, the error has the idempotency key."""
        with request.named_in_errors():
            answer = await self._send(request)
            return with_receipt(decode(kind, answer.document()), answer.receipt)

    async def _change[T](self, request: Request, kind: type[T]) -> T | None:
        """The same for a change. A dry run has no answer."""
        if not request.is_dry_run:
            return await self._ask(request, kind)
        await self._ask(request, DryRun)
        return None

    async def _pages[T](self, kind: type[T], path: str, plural: str, query: Mapping[str, str]) -> AsyncIterator[T]:
        query = {"page_size": str(PAGE_SIZE), **query}
        while True:
            request = Request.read(path, query)
            page = await self._ask(request, dict[str, Any])
            with request.named_in_errors():
                items = [decode(kind, item) for item in decode(list[Any], page.get(plural))]
            for item in items:
                yield item
            if not (token := page.get("next_page_token")):
                return
            query = {**query, "page_token": token}

    async def _send(self, request: Request) -> Answer:
        until, credential = time.monotonic() + self._limits.deadline, self._credential
        if request.path == LOGIN:
            return await self._search(request, None, until)
        if not isinstance(credential, AsyncRenewal):
            return await self._search(
                request, credential.get() if isinstance(credential, Reloading) else credential, until
            )
        token = await credential.token(until)
        answer = await self._search(request, token, until)
        if not answer.is_unauthenticated():
            return answer
        # Safe for a change too: `search` raises if an earlier attempt may have made it.
        return await self._search(request, await credential.replace(token, until), until)

    async def _search(self, request: Request, token: str | None, until: float) -> Answer:
        is_change = request.idempotency_key is not None and not request.is_dry_run
        first = self._answered_last[0]
        balancer = self._balancers.get() if self._balancers and request.is_operation() else None
        steps = search(
            self._addresses,
            first,
            Limits(max(until - time.monotonic(), DEADLINE_MIN), self._limits.attempt + request.extra_seconds),
            is_change=is_change,
            clock=time.monotonic,
            is_repeated=request.is_repeated,
            choose=balancer.begin if balancer else None,
        )
        outcome: Outcome | None = None
        while True:
            match steps.send(outcome):
                case Attempt(node, limit):
                    started_at, outcome = time.monotonic(), None
                    try:
                        outcome = await self._attempt(node, limit, request, token)
                    finally:
                        if balancer:
                            # Cancelling counts as a failure: a caller's own timeout may end every attempt that hangs.
                            is_healthy = isinstance(outcome, Answer) and not outcome.is_server_error()
                            balancer.finish(node, time.monotonic() - started_at, is_healthy=is_healthy)
                case Pause(seconds):
                    await _nonblocking.sleep(seconds)
                    outcome = None
                case Done(node, answer):
                    # Stale reads would go back in time if they followed the operations.
                    if not balancer:
                        self._answered_last[0] = node
                    if not (token or self._may_have_certificate or request.path == LOGIN):
                        answer.raise_for_no_token()
                    return answer

    async def _once(self, address: str | None, request: Request) -> Answer:
        """Ask one node, once: this one, or the one that answered last."""
        if address is not None and address not in self._addresses:
            raise ConfigurationError(f"{address!r} must be one of the client's addresses: {self._addresses}")
        node = self._answered_last[0] if address is None else self._addresses.index(address)
        # Without a login, which needs a quorum.
        token = self._credential if isinstance(self._credential, str) else None
        outcome = await self._attempt(node, min(self._limits.deadline, self._limits.attempt), request, token)
        if isinstance(outcome, Failure):
            raise Unreachable([f"{self._addresses[node]}: {outcome.why}"], maybe_done=False)
        return outcome

    async def _attempt(self, node: int, limit: float, request: Request, token: str | None) -> Outcome:
        is_sent = False
        if self._pool.is_closed:
            return Failure(Happened.HOPELESS, "the client is closed")

        connected: list[Any] = []

        async def note(event: str, about: Mapping[str, Any]) -> None:
            nonlocal is_sent
            is_sent = is_sent or event.endswith("send_request_headers.started")
            if event.endswith("connect_tcp.complete"):
                connected.append(about["return_value"])
            elif event.endswith("start_tls.failed"):
                # httpcore leaves the socket open when a handshake is cancelled.
                await connected.pop().aclose()

        try:
            # The timeouts of httpx are for single steps.
            with _nonblocking.fail_after(limit):
                return await self._exchange(node, limit, request, token, {"trace": note})
        except TimeoutError:
            return Failure(Happened.UNKNOWN if is_sent else Happened.NOTHING, f"no answer within {limit:.3g} seconds")
        except (httpx.HTTPError, OSError) as error:
            return judge(error, self._distrust)
        except httpx.InvalidURL as error:
            raise ConfigurationError(f"the path or the query cannot be sent: {error}") from None

    async def _exchange(
        self, node: int, limit: float, request: Request, token: str | None, extensions: dict[str, Any]
    ) -> Outcome:
        until = time.monotonic() + limit
        timeout = httpx.Timeout(limit, connect=min(limit, CONNECT_SECONDS))
        url = self._addresses[node] + path_in(self._namespace, request.path)
        # From the system's generator: forked workers may share the state of any other.
        request_id = self._request_id_prefix + secrets.token_hex(16)
        bearer = {"Authorization": f"Bearer {token}"} if token else {}
        headers = {**bearer, **request.headers, "X-Request-Id": request_id}
        async with self._pool.borrow() as connection:
            async with connection.http.stream(
                request.method, url, content=request.content, headers=headers, timeout=timeout, extensions=extensions
            ) as response:
                self._verify_request_id(response, request_id)
                content = bytearray()
                async for piece in response.aiter_raw():
                    content += piece
                    if len(content) > ANSWER_BYTES_MAX or time.monotonic() > until:
                        return Failure(Happened.UNKNOWN, "the response is too large or too slow")
            answer = Answer.of(response.status_code, response.headers, bytes(content))
            # Only a new connection can present a renewed certificate, or reach another node behind the same address.
            is_certificate_rejected = self._may_have_certificate and answer.is_unauthenticated()
            connection.is_reusable = not (is_certificate_rejected or answer.sends_elsewhere())
            return answer

    def _verify_request_id(self, response: httpx.Response, sent: str) -> None:
        # A proxy's own error page has no id, and some proxies add theirs beside the node's.
        echoed = response.headers.get("X-Request-Id")
        if self._check_request_id and echoed and sent not in echoed:
            raise UnexpectedAnswer(
                f"the response does not belong to request {sent}: it has another X-Request-Id. "
                "If a proxy replaces this header, configure it to keep the header, or pass check_request_id=False"
            )
