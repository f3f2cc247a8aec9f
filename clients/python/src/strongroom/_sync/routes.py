# Written by generate.py from _async/routes.py: change that file.
"""How the methods of `client.api` are sent."""

import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

import httpx

from .._reloading import Reloading
from .._request import Answer, Options, Request, path_in, query_of, with_query
from ..problems import Unreachable
from .caller import ANSWER_BYTES_MAX, CONNECT_SECONDS, Caller
from .renewal import Renewal

STREAM_SILENCE_SECONDS = 660.0
"""Longer than the ten minutes for which `tail_audit` may send nothing."""


class Routes:
    """One method for each way in which a request is sent, repeated and answered."""

    def __init__(self, caller: Caller) -> None:
        self._caller = caller

    def _read(self, path: str, options: Options) -> Any:
        return self._caller._ask(Request.read(path, query_of(options)), object)

    def _list(self, path: str, plural: str, options: Options) -> Iterator[Any]:
        return self._caller._pages(object, path, plural, query_of(options))

    def _use(self, path: str, body: object, options: Options, *, is_repeated: bool = True) -> Any:
        request = Request.use(with_query(path, query_of(options)), body)
        return self._caller._ask(replace(request, is_repeated=is_repeated), object)

    def _change(self, method: str, path: str, body: object, options: Options, *, is_repeated: bool = True) -> Any:
        query = dict(options)
        key, revision = query.pop("idempotency_key", None), query.pop("revision", None)
        request = Request.change(
            method,
            with_query(path, query_of(query)),
            body,
            idempotency_key=None if key is None else str(key),
            revision=None if revision is None else int(revision),
        )
        return self._caller._ask(replace(request, is_repeated=is_repeated), object)

    def _download(self, path: str, options: Options) -> bytes:
        answer = self._caller._send(Request.read(path, query_of(options)))
        if not answer.is_success():
            answer.document()
        return answer.content

    def _stream(self, path: str, body: Mapping[str, Any] | None, options: Options) -> Iterator[bytes]:
        """Yield a response of any length as it arrives. Only a node that sent nothing is replaced by the next."""
        caller, path = self._caller, with_query(path, query_of(options))
        request = Request.read(path) if body is None else Request.use(path, body)
        credential = caller._credential
        if isinstance(credential, Renewal):
            credential = credential.token(time.monotonic() + caller._limits.deadline)
        token = credential.get() if isinstance(credential, Reloading) else credential
        headers = {**({"Authorization": f"Bearer {token}"} if token else {}), **request.headers}
        timeout = httpx.Timeout(STREAM_SILENCE_SECONDS, connect=CONNECT_SECONDS)
        failures, has_started = [], False
        for address in caller.addresses:
            url = address + path_in(caller._namespace, path)
            try:
                with (
                    caller._pool.borrow() as connection,
                    connection.http.stream(
                        request.method, url, content=request.content, headers=headers, timeout=timeout
                    ) as response,
                ):
                    error = bytearray()
                    for piece in response.iter_raw():
                        if response.is_success:
                            has_started = True
                            yield piece
                        elif len(error) < ANSWER_BYTES_MAX:
                            error += piece
                    answer = Answer.of(response.status_code, response.headers, bytes(error))
            except (httpx.HTTPError, OSError) as failure:
                failures.append(f"{address}: {failure or type(failure).__name__}")
                if has_started:
                    break
                continue
            if not answer.sends_elsewhere():
                answer.document()
                return
            failures.append(f"{address}: it has no leader, or is shutting down")
        raise Unreachable(failures, maybe_done=False)
