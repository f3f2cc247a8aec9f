"""No call gets another call's response or blocks later ones: forks, threads, event loops, cancellation, interrupts."""

import asyncio
import base64
import gc
import json
import os
import pickle
import signal
import subprocess
import sys
import threading
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import trustme

from strongroom import AsyncClient, Client, Problem, problems

from .conftest import Connect
from .scripted import A_KEY, HANG, NO_LEADER, Script, Seen, running

PACKAGE = Path(__file__).parents[1]


def echo(seen: Seen) -> Script:
    """Encrypts and decrypts with the identity function."""

    def result(item: dict[str, str]) -> dict[str, Any]:
        text = item.get("plaintext") or item["ciphertext"]
        return {"plaintext": text, "ciphertext": text, "key": "k", "version": 1}

    document = {"results": list(map(result, seen.body["batch"]))} if "batch" in seen.body else result(seen.body)
    return 200, document, {}


def run_forked_workers(kind: str, key: str, calls: int, environment: dict[str, str]) -> None:
    command = [sys.executable, str(PACKAGE / "tests/forking.py"), kind, key, str(calls)]
    variables = {**os.environ, **environment, "PYTHONPATH": str(PACKAGE / "src")}
    counted = json.loads(subprocess.check_output(command, env=variables))
    print(kind, counted)
    assert counted["calls"] >= calls
    assert counted["wrong"] == 0


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_forked_workers_get_their_own_answers(environment: dict[str, str], kind: str) -> None:
    address, token, ca = (environment[f"STRONGROOM_{name}"] for name in ["ADDR", "TOKEN", "CACERT"])
    with Client(address, token=token, cacert=ca) as client:
        key = client.keys.create(uuid.uuid4().hex).name
    run_forked_workers(kind, key, int(os.environ.get("CHAOS_FORK_CALLS", "200")), environment)


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_children_neither_use_nor_close_the_parents_connection(authority: trustme.CA, ca: str, kind: str) -> None:
    with running(authority, echo) as node:
        run_forked_workers(kind, "k", 40, {"STRONGROOM_ADDR": node.address, "STRONGROOM_CACERT": ca})
        # Only the parent sends batches: one before the forks, and one after the children have closed the client.
        assert ["batch" in seen.body for seen in node.seen if seen.connection == 0] == [True, True]
        assert len({seen.headers["x-request-id"] for seen in node.seen}) == len(node.seen) == 42


def test_a_response_to_another_request_is_rejected(authority: trustme.CA, ca: str, connect: Connect) -> None:
    def with_first_id(_: Seen) -> Script:
        return 200, A_KEY, {"X-Request-Id": node.seen[0].headers["x-request-id"]}

    def with_both_ids(seen: Seen) -> Script:
        return 200, A_KEY, {"X-Request-Id": f"proxy, {seen.headers['x-request-id']}"}

    with running(authority, NO_LEADER, with_first_id, with_both_ids, with_first_id) as node:
        client = connect(node.address, cacert=ca)
        with pytest.raises(problems.UnexpectedAnswer, match="another X-Request-Id") as raised:
            client.keys.rotate("a")
        assert not raised.value.is_definite
        client.keys.read("a")
        assert node.seen[2].connection != node.seen[1].connection
        connect(node.address, cacert=ca, check_request_id=False).keys.read("a")


def test_threads_get_their_own_answers(authority: trustme.CA, ca: str, connect: Connect) -> None:
    rows = [b"%d" % at for at in range(200)]
    with running(authority, echo) as node, ThreadPoolExecutor(8) as threads:
        client = connect(node.address, cacert=ca)
        assert list(threads.map(lambda row: client.encrypt("k", row).ciphertext, rows)) == rows
        assert len({seen.connection for seen in node.seen}) <= 8


# A closed loop cannot close its sockets; the garbage collector does.
@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_an_async_client_outlives_its_event_loop(authority: trustme.CA, ca: str) -> None:
    with running(authority, echo) as node:
        client = AsyncClient(node.address, cacert=ca)
        for row in [b"1", b"2", b"3"]:
            assert asyncio.run(client.encrypt("k", row)).ciphertext == row
        asyncio.run(client.aclose())
        assert len(node.seen) == 3
        gc.collect()


# anyio leaves a socket to the garbage collector when it is cancelled just as it connects.
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore:coroutine .* was never awaited")
def test_cancellation_at_any_step_leaves_the_client_usable(
    authority: trustme.CA, ca: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("strongroom._async.pool.CONCURRENCY_MAX", 1)

    async def sweep() -> None:
        async with AsyncClient(node.address, cacert=ca) as client:
            for steps in range(40):
                tasks = [asyncio.create_task(client.encrypt("k", b"cancelled")) for _ in range(2)]
                for _ in range(steps):
                    await asyncio.sleep(0)
                # Repeated, so that the cleanup is cancelled too.
                while sum(task.cancel() for task in tasks):
                    await asyncio.sleep(0)
                assert (await client.encrypt("k", b"kept")).ciphertext == b"kept"

    with running(authority, echo) as node:
        asyncio.run(sweep())
        gc.collect()


def test_an_interrupt_leaves_the_client_usable(authority: trustme.CA, ca: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("strongroom._sync.pool.CONCURRENCY_MAX", 1)
    caller = threading.get_ident()

    def interrupt(_: Seen) -> str:
        signal.pthread_kill(caller, signal.SIGUSR1)
        return HANG

    previous = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with running(authority, interrupt, echo) as node, Client(node.address, cacert=ca) as client:
            with pytest.raises(KeyboardInterrupt):
                client.encrypt("k", b"interrupted")
            assert client.encrypt("k", b"kept").ciphertext == b"kept"
            assert [seen.connection for seen in node.seen] == [0, 1]
    finally:
        signal.signal(signal.SIGUSR1, previous)


def test_a_batch_may_come_from_one_reused_buffer(authority: trustme.CA, ca: str, connect: Connect) -> None:
    def rows() -> Iterator[bytearray]:
        buffer = bytearray(1)
        for letter in b"abc":
            buffer[0] = letter
            yield buffer

    with running(authority, echo) as node:
        connect(node.address, cacert=ca).encrypt_batch("k", rows())
        assert [base64.b64decode(item["plaintext"]) for item in node.seen[0].body["batch"]] == [b"a", b"b", b"c"]


def test_errors_can_be_pickled_and_clients_say_why_not(ca: str) -> None:
    """`multiprocessing.Pool` hangs if it cannot unpickle a worker's exception."""
    errors = [problems.Unreachable(["a: b"], True), *(Problem.of({"code": code}) for code in Problem._classes)]
    for error in errors:
        error.idempotency_key = "k"
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), vars(copy)) == (type(error), vars(error))
    for kind in (Client, AsyncClient):
        with pytest.raises(TypeError, match="create one in each process"):
            pickle.dumps(kind("127.0.0.1", cacert=ca))
