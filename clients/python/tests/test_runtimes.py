"""The clients under gevent, gunicorn, Trio and uvloop, and many calls at once. These tests are slow."""

import asyncio
import http.client
import os
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import anyio
import pytest
import trustme

from strongroom import AsyncClient, Client

from .scripted import HANG, Node, Script, Seen, running
from .test_isolation import echo
from .test_renewal import session

TESTS = Path(__file__).parent


@pytest.fixture
def node(authority: trustme.CA) -> Iterator[Node]:
    """It answers for the key `together` only when three calls are in flight, so a call that blocks the others fails."""
    together = threading.Barrier(3)

    def respond(seen: Seen) -> Script:
        if "together" in seen.path:
            together.wait(20)
        return session("s") if "login" in seen.path else echo(seen)

    with running(authority, respond) as node:
        yield node


@pytest.fixture
def variables(node: Node, ca: str) -> dict[str, str]:
    source = str(TESTS.parent / "src")
    return {**os.environ, "PYTHONPATH": source, "STRONGROOM_ADDR": node.address, "STRONGROOM_CACERT": ca}


def assert_no_request_was_repeated(node: Node) -> None:
    paths = [seen.path for seen in node.seen]
    assert (paths.count("/v1/auth/login"), paths.count("/v1/keys/together/encrypt")) == (1, 6)


@pytest.mark.parametrize("context", [{}, {"OWN_CONTEXT": "1"}], ids=["cacert", "SSLContext"])
@pytest.mark.parametrize("steps", ["patch import", "import patch", "create patch", "call patch"])
def test_gevent_may_patch_at_any_time(
    node: Node, variables: dict[str, str], steps: str, context: dict[str, str]
) -> None:
    environment = variables | context | {"STEPS": steps}
    assert subprocess.check_output([sys.executable, TESTS / "gevent_app.py"], env=environment) == b"012345\n"
    assert_no_request_was_repeated(node)


@pytest.mark.parametrize(
    ("options", "steps"), [([], "create"), *((["--preload"], it) for it in ["import", "create", "call"])]
)
def test_gunicorn_with_gevent_workers(
    node: Node, variables: dict[str, str], options: list[str], steps: str, tmp_path: Path
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = [sys.executable, "-m", "gunicorn", "-k", "gevent", "--bind", f"fd://{listener.fileno()}", *options]
        command += ["--no-control-socket", "--pythonpath", str(TESTS), "gevent_app"]
        environment = variables | {"STEPS": steps}
        with (
            subprocess.Popen(command, env=environment, cwd=tmp_path, pass_fds=[listener.fileno()]) as gunicorn,
            closing(http.client.HTTPConnection("127.0.0.1", listener.getsockname()[1], timeout=60)) as browser,
        ):
            try:
                browser.request("GET", "/")
                assert browser.getresponse().read() == b"012345"
            finally:
                browser.close()
                gunicorn.terminate()
    assert_no_request_was_repeated(node)


@pytest.mark.parametrize(("backend", "options"), [("trio", {}), ("asyncio", {"use_uvloop": True})])
def test_other_event_loops(authority: trustme.CA, ca: str, node: Node, backend: str, options: dict[str, bool]) -> None:
    async def calls() -> None:
        async with AsyncClient([hung.address, node.address], cacert=ca) as client:
            assert (await client.encrypt("alone", bytes(4_000_000))).ciphertext == bytes(4_000_000)
            async with anyio.create_task_group() as tasks:
                for _ in range(3):
                    tasks.start_soon(client.encrypt, "together", b"row")

    with running(authority, HANG) as hung:
        anyio.run(calls, backend=backend, backend_options=options)
    assert (len(hung.seen), len(node.seen)) == (1, 4)


def test_the_blocking_client_loads_no_event_loop(variables: dict[str, str]) -> None:
    program = "import strongroom, sys; strongroom.Client().encrypt('k', b'a'); print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], env=variables, text=True).split()
    assert {"anyio", "asyncio", "ssl"} & set(modules) == {"ssl"}


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_2000_concurrent_calls_make_2000_requests(environment: dict[str, str], kind: str) -> None:
    """The last calls wait for a connection for several times the `attempt_timeout`."""
    address, token, ca = (environment[f"STRONGROOM_{name}"] for name in ["ADDR", "TOKEN", "CACERT"])

    async def gather() -> None:
        async with AsyncClient(address, token=token, cacert=ca, attempt_timeout=1, deadline=300) as client:
            await asyncio.gather(*(client.encrypt(key, b"row") for _ in range(2000)))

    with Client(address, token=token, cacert=ca, attempt_timeout=1, deadline=300) as client:
        key = client.keys.create(uuid.uuid4().hex).name
        if kind == "AsyncClient":
            asyncio.run(gather())
        else:
            with ThreadPoolExecutor(500) as threads:
                list(threads.map(client.encrypt, [key] * 2000, [b"row"] * 2000))
        assert len(list(client.api.search_audit(key=key, action="encrypt"))) == 2000


def test_a_node_that_works_through_a_queue_is_not_hung(authority: trustme.CA, ca: str) -> None:
    """The last of 100 requests waits for twice the `attempt_timeout`, while the earlier ones are answered."""
    one_at_a_time = threading.Lock()

    def slowly(seen: Seen) -> Script:
        with one_at_a_time:
            time.sleep(0.04)
        return echo(seen)

    async def gather(address: str) -> None:
        async with AsyncClient(address, cacert=ca, attempt_timeout=2) as client:
            await asyncio.gather(*(client.encrypt("k", b"row") for _ in range(100)))

    with running(authority, slowly) as node:
        asyncio.run(gather(node.address))
        assert len(node.seen) == 100
