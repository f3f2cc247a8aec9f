"""Clients that spread their operations over the nodes."""

from typing import Any

import pytest
import trustme

from strongroom import _spread
from strongroom._spread import AVOIDANCE_MIN, LoadBalancer

from .conftest import Connect
from .scripted import HANG, HANG_UP, NO_LEADER, Script, running

ANSWER: Script = (200, {"random": "AA==", "keys": []}, {})
NODES = [0, 1]


def test_only_operations_are_spread_and_only_on_request(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, ANSWER) as first, running(authority, ANSWER) as second:
        plain = connect([first.address, second.address], cacert=ca)
        plain.random(1)
        plain.random(1)
        assert (len(first.seen), len(second.seen)) == (2, 0)
        spreading = connect([first.address, second.address], cacert=ca, load_balancing=True)
        spreading.random(1)
        spreading.in_namespace("other").random(1)
        assert (len(first.seen), len(second.seen)) == (3, 1)
        for _ in range(2):
            list(spreading.keys.list())
        assert (len(first.seen), len(second.seen)) == (5, 1)


@pytest.mark.parametrize("failure", [HANG, HANG_UP, NO_LEADER])
def test_a_failed_node_is_avoided(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch, failure: Any
) -> None:
    monkeypatch.setattr(_spread, "AVOIDANCE_MIN", 3600)
    with running(authority, failure) as failed, running(authority, ANSWER) as healthy:
        client = connect([failed.address, healthy.address], cacert=ca, attempt_timeout=2, load_balancing=True)
        for _ in range(6):
            client.random(1)
        assert (len(failed.seen), len(healthy.seen)) == (1, 6)


def test_a_single_caller_sends_less_to_a_slow_node() -> None:
    now, counts = 0.0, [0, 0]
    balancer = LoadBalancer(len(NODES), lambda: now)
    for _ in range(100):
        node = balancer.begin(NODES)
        counts[node] += 1
        seconds = [0.010, 0.001][node]
        now += seconds
        balancer.finish(node, seconds, is_healthy=True)
    assert 2 <= counts[0] < 10


def test_one_request_tries_a_failed_node_again_after_a_while() -> None:
    now = 0.0
    balancer = LoadBalancer(len(NODES), lambda: now)
    balancer.finish(balancer.begin(NODES), 0, is_healthy=False)
    assert [balancer.begin(NODES) for _ in range(3)] == [1, 1, 1]
    now += AVOIDANCE_MIN
    assert [balancer.begin(NODES) for _ in range(3)] == [0, 1, 1]
    balancer.finish(0, 0, is_healthy=True)
    assert [balancer.begin(NODES) for _ in range(3)] == [0, 0, 0]
