"""Both clients behind one face: each test below runs with `Client` and with `AsyncClient`."""

import inspect
import json
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import trustme
from anyio.from_thread import BlockingPortal, start_blocking_portal

from strongroom import AsyncClient, Client

DEV = "STRONGROOM_DEV"
"""The data directory of a running `strongroom dev`. The tests change its cluster."""

Connect = Callable[..., Any]


class Blocking:
    """An `AsyncClient`, or a part of it, for tests that are not `async`."""

    def __init__(self, portal: BlockingPortal, target: Any) -> None:
        self._portal, self._target = portal, target

    def __repr__(self) -> str:
        return repr(self._target)

    def __getattr__(self, name: str) -> Any:
        part = getattr(self._target, name)
        if not callable(part):
            return Blocking(self._portal, part) if type(part).__module__.startswith("strongroom") else part

        def call(*arguments: Any, **named: Any) -> Any:
            async def run() -> Any:
                result = part(*arguments, **named)
                if inspect.isasyncgen(result):
                    return [item async for item in result]
                return await result if inspect.isawaitable(result) else result

            result = self._portal.call(run)
            return Blocking(self._portal, result) if type(result).__name__.startswith("Async") else result

        return call


@pytest.fixture(params=["Client", "AsyncClient"])
def connect(request: pytest.FixtureRequest) -> Iterator[Connect]:
    """Makes clients, which are closed at the end."""
    if request.param == "Client":
        clients: list[Client] = []

        def make(*arguments: Any, **named: Any) -> Client:
            clients.append(Client(*arguments, **named))
            return clients[-1]

        yield make
        for client in clients:
            client.close()
        return
    with start_blocking_portal() as portal:
        made: list[Blocking] = []

        def make_async(*arguments: Any, **named: Any) -> Blocking:
            made.append(Blocking(portal, AsyncClient(*arguments, **named)))
            return made[-1]

        yield make_async
        for one in made:
            one.aclose()


@pytest.fixture(scope="session")
def authority() -> trustme.CA:
    return trustme.CA()


@pytest.fixture
def ca(authority: trustme.CA) -> str:
    return authority.cert_pem.bytes().decode()


@pytest.fixture(scope="session")
def dev() -> Path:
    if DEV not in os.environ:
        pytest.skip(f"{DEV} names no data directory of a running `strongroom dev`")
    return Path(os.environ[DEV])


@pytest.fixture(scope="session")
def environment(dev: Path) -> dict[str, str]:
    """What `source strongroom-dev/env` sets."""
    cluster = json.loads((dev / "cluster.json").read_text())
    return {
        "STRONGROOM_ADDR": ",".join(node["address"] for node in cluster["nodes"]),
        "STRONGROOM_TOKEN": cluster["token"],
        "STRONGROOM_CACERT": cluster["ca"],
    }


@pytest.fixture
def cluster(environment: dict[str, str], monkeypatch: pytest.MonkeyPatch, connect: Connect) -> Any:
    """A client of a real cluster, set up by its environment alone."""
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    return connect()
