"""The clients add no load when a node, or the calling program, is busy."""

import asyncio
import math
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import trustme

from strongroom import AsyncClient, _blocking, problems
from strongroom._timer import NodeLatency, Timer

from .conftest import Connect
from .scripted import NO_KEYS, Script, Seen, refusal, running
from .test_isolation import echo
from .test_renewal import OK, REJECTED, credentials, session


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now

    def run_out(self, timer: Timer) -> float:
        """The time at which the timer expires."""
        try:
            while True:
                self.now += timer.next_wait()
        except TimeoutError:
            return self.now


@pytest.fixture
def one_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    for package in ["_sync", "_async"]:
        monkeypatch.setattr(f"strongroom.{package}.pool.CONCURRENCY_MAX", 1)


@pytest.mark.parametrize(("blocked", "deadline", "end"), [(0, 30, 8), (0, 3, 3), (20, 30, 27), (20, 22, 22)])
def test_time_in_which_the_caller_is_blocked_counts_only_for_the_deadline(
    blocked: float, deadline: float, end: float
) -> None:
    clock = Clock()
    timer = Timer(8, deadline, NodeLatency(), clock)
    clock.now += blocked
    assert clock.run_out(timer) == end


@pytest.mark.parametrize(("latency_of_others", "end"), [(0, 8), (7, 12)])
def test_only_slow_responses_to_others_extend_a_limit(latency_of_others: int, end: float) -> None:
    """Quick ones may come from another node behind the same load balancer."""
    clock, latency = Clock(), NodeLatency()
    timer, other = (Timer(8, math.inf, latency, clock) for _ in range(2))
    for _ in range(latency_of_others):
        clock.now += min(timer.next_wait(), other.next_wait())
    other.record_response()
    assert clock.run_out(timer) == end


@pytest.mark.usefixtures("one_connection")
def test_waiting_for_a_connection_is_no_attempt(authority: trustme.CA, ca: str, connect: Connect) -> None:
    has_started, may_finish = threading.Event(), threading.Event()

    def slow(_: Seen) -> Script:
        has_started.set()
        may_finish.wait(60)
        return OK

    with running(authority, slow, OK) as first, running(authority, OK) as second, ThreadPoolExecutor(2) as threads:
        client = connect([first.address, second.address], cacert=ca, attempt_timeout=2)
        # A batch has 6 ms more for each item.
        long_call = threads.submit(client.encrypt_batch, "k", [b""] * 1000)
        assert has_started.wait(30)
        queued = threads.submit(client.keys.read, "a")
        with pytest.raises(problems.Unreachable, match="other calls used all connections") as raised:
            client.with_deadline(2.2).keys.rotate("a")
        assert raised.value.is_definite
        may_finish.set()
        queued.result()
        long_call.exception()
        assert (len(first.seen), len(second.seen)) == (2, 0)


def test_a_blocked_event_loop_causes_no_retry(authority: trustme.CA, ca: str) -> None:
    async def call_and_block() -> None:
        async with AsyncClient(node.address, cacert=ca, attempt_timeout=0.3) as client:
            call = asyncio.create_task(client.keys.read("a"))
            while not call.done():
                await asyncio.sleep(0)
                time.sleep(0.35 if not call.done() else 0)
            await call

    with running(authority, OK) as node:
        asyncio.run(call_and_block())
        assert [seen.connection for seen in node.seen] == [0]


def test_a_batch_that_misses_the_deadline_is_halved(authority: trustme.CA, ca: str, connect: Connect) -> None:
    def slow(seen: Seen) -> Script:
        status, document, headers = refusal("rate_limited", 429, Retry_After="0")
        return (status, {**document, "subcode": "deadline"}, headers) if len(seen.body["batch"]) > 2 else echo(seen)

    rows = [b"%d" % row for row in range(5)]
    with running(authority, slow) as node:
        assert [it.ciphertext for it in connect(node.address, cacert=ca).encrypt_batch("k", rows)] == rows
        assert [len(seen.body["batch"]) for seen in node.seen] == [5, 3, 2, 1, 2]


def gathered(address: str, ca: str, count: int) -> list[Any]:
    """The results of concurrent calls that log in by themselves."""

    async def gather() -> list[Any]:
        async with AsyncClient(address, cacert=ca).with_login("jwt", jwt="jwt") as client:
            return await asyncio.gather(*(client.keys.read("a") for _ in range(count)), return_exceptions=True)

    return asyncio.run(gather())


def test_concurrent_calls_share_a_refused_login(authority: trustme.CA, ca: str) -> None:
    with running(authority, REJECTED) as node:
        assert {type(error) for error in gathered(node.address, ca, 20)} == {problems.Unauthenticated}
        assert len(node.seen) == 1


@pytest.mark.usefixtures("one_connection")
def test_queued_calls_do_not_send_a_session_that_has_ended(authority: trustme.CA, ca: str) -> None:
    with running(authority, session("s1"), OK, REJECTED, session("s2"), OK) as node:
        assert {key.name for key in gathered(node.address, ca, 5)} == {"a"}
        assert credentials(node) == ["jwt", "s1", "s1", "jwt", *4 * ["s2"]]


@pytest.mark.usefixtures("one_connection")
def test_a_paused_call_leaves_its_connection_to_others(authority: trustme.CA, ca: str) -> None:
    async def calls() -> None:
        async with AsyncClient(node.address, cacert=ca, deadline=1000) as client:
            limited = asyncio.create_task(client.random(1))
            await asyncio.sleep(0)
            assert await client.with_deadline(30).jwks() == []
            limited.cancel()

    with running(authority, refusal("rate_limited", 429, Retry_After="100"), NO_KEYS) as node:
        asyncio.run(calls())


def test_a_thread_that_returns_a_permit_queues_behind_the_waiters() -> None:
    semaphore = _blocking.Semaphore(1)
    assert semaphore.acquire(0)
    with ThreadPoolExecutor(1) as thread:
        waiter = thread.submit(semaphore.acquire, math.inf)
        while not semaphore._waiters:
            time.sleep(0.001)
        semaphore.release()
        assert not semaphore.acquire(0)
        assert waiter.result()
