"""Where a request goes next, without a connection or a clock."""

from typing import Any

import pytest

from strongroom._failure import Failure, Happened
from strongroom._request import Answer
from strongroom._search import Attempt, Done, Limits, Outcome, Pause, search
from strongroom.problems import ConfigurationError, OutcomeUnknown, Unreachable

OK, GONE = Answer(200, b"{}"), Answer(404, b'{"code": "not_found"}')
BUSY, BARRED = Answer(503, b'{"code": "no_leader"}', 1), Answer(401, b'{"code": "unauthenticated"}')
LIMITED, LOST = Answer(429, b'{"code": "rate_limited"}', 3), Answer(504, b'{"code": "outcome_unknown"}')
TOO_SLOW = Answer(429, b'{"code": "rate_limited", "subcode": "deadline"}', 1)
CLOSED, HUNG = Failure(Happened.NOTHING, "refused"), Failure(Happened.UNKNOWN, "no answer")
FOREIGN = Failure(Happened.HOPELESS, "certificate")
PROXY = [Answer(status, b"<html>") for status in (502, 503, 504)]


def walk(
    *outcomes: Outcome, nodes: int = 1, change: bool = False, deadline: float = 10.0, each: float = 0.0, **options: Any
) -> Any:
    """The nodes that are asked, the pauses between, and the answer. Each attempt takes `each` seconds."""
    now, left = 0.0, list(outcomes)
    walked: list[int | Pause] = []
    addresses = [f"n{node}" for node in range(nodes)]
    steps = search(addresses, 0, Limits(deadline, 5), is_change=change, clock=lambda: now, **options)
    step = next(steps)
    while not isinstance(step, Done):
        if isinstance(step, Attempt):
            walked.append(step.node)
            now += each
            step = steps.send(left.pop(0) if len(left) > 1 else left[0])
        else:
            walked.append(step)
            now += step.seconds
            step = steps.send(None)
    return [*walked, step.answer]


@pytest.mark.parametrize(
    ("outcomes", "options", "expected"),
    [
        ([OK], {}, [0, OK]),
        ([GONE], {}, [0, GONE]),
        ([BUSY, CLOSED, OK], {"nodes": 3}, [0, 1, 2, OK]),
        ([HUNG, OK], {"nodes": 2, "change": True}, [0, 1, OK]),
        ([BUSY, BUSY, BUSY, OK], {}, [0, Pause(0.05), 0, Pause(0.1), 0, Pause(0.2), 0, OK]),
        ([LIMITED, OK], {}, [0, Pause(3), 0, OK]),
        ([LIMITED, LIMITED, OK], {"nodes": 3}, [0, Pause(3), 1, Pause(3), 2, OK]),
        ([LIMITED, OK], {"nodes": 3, "choose": min}, [0, 1, OK]),
        ([LIMITED], {"nodes": 3, "deadline": 2.0}, [0, LIMITED]),
        ([TOO_SLOW, OK], {}, [0, Pause(1), 0, OK]),
        ([TOO_SLOW], {"is_divisible": True}, [0, TOO_SLOW]),
        ([LIMITED, OK], {"is_divisible": True}, [0, Pause(3), 0, OK]),
        # The random part grows with each 429, and leaves time for another attempt.
        ([LIMITED] * 3 + [OK], {"jitter": lambda: 1, "deadline": 24}, [0, Pause(6), 0, Pause(9), 0, Pause(6), 0, OK]),
        ([BUSY, OK], {"jitter": lambda: 1}, [0, Pause(0.0625), 0, OK]),
        # Only a change can be lost: this token was bad before.
        ([HUNG, BARRED], {}, [0, Pause(0.05), 0, BARRED]),
        ([BUSY], {"deadline": 0.1}, [0, Pause(0.05), 0, BUSY]),
        ([BUSY, HUNG], {"deadline": 0.1}, [0, Pause(0.05), 0, BUSY]),
        ([LIMITED], {"deadline": 2.0}, [0, LIMITED]),
    ],
)
def test_the_way_of_a_request(outcomes: list[Outcome], options: dict[str, Any], expected: list[Any]) -> None:
    assert walk(*outcomes, **options) == expected


@pytest.mark.parametrize("outcomes", [[HUNG, BUSY], [LOST], [LOST, BUSY], [HUNG, BARRED]])
def test_what_may_have_happened_is_not_called_refused(outcomes: list[Outcome]) -> None:
    with pytest.raises(OutcomeUnknown) as raised:
        walk(*outcomes, change=True)
    assert not raised.value.is_definite


@pytest.mark.parametrize("broken", PROXY)
def test_a_proxy_does_not_speak_for_the_node_behind_it(broken: Answer) -> None:
    """Envoy answers 503 also when the connection broke after the request was sent, nginx 502."""
    assert walk(broken, OK) == [0, Pause(0.05), 0, OK]
    for outcomes in ([broken], [broken, BUSY], [broken, BARRED]):
        with pytest.raises(OutcomeUnknown):
            walk(*outcomes, change=True)


def test_nobody_answers() -> None:
    with pytest.raises(Unreachable, match="n0, n1: refused") as raised:
        walk(CLOSED, nodes=2, change=True)
    assert raised.value.is_definite
    with pytest.raises(Unreachable, match="may have happened") as raised:
        walk(HUNG, change=True)
    assert not raised.value.is_definite
    # A read changes nothing.
    with pytest.raises(Unreachable) as raised:
        walk(HUNG)
    assert raised.value.is_definite


def test_a_foreign_certificate_is_not_waited_for() -> None:
    with pytest.raises(Unreachable, match="certificate"):
        walk(FOREIGN, nodes=2, deadline=1e9)
    assert walk(FOREIGN, CLOSED, FOREIGN, OK, nodes=2) == [0, 1, Pause(0.05), 0, 1, OK]


def test_no_attempt_begins_after_the_deadline() -> None:
    with pytest.raises(Unreachable, match=r"^no node answered: n0, n1: no answer$"):
        walk(HUNG, nodes=3, deadline=8, each=5)
    for limits in [(0, 1), (1, 0), (float("nan"), 1)]:
        with pytest.raises(ConfigurationError):
            Limits(*limits)


def test_the_limits_double_only_if_every_node_timed_out() -> None:
    late = Failure(Happened.UNKNOWN, "no answer", is_timeout=True)
    steps = search(["n0", "n1"], 0, Limits(100, 5), is_change=False, clock=lambda: 0)
    outcomes = [None, late, BUSY, None, late, late, None]
    attempts = [step for step in map(steps.send, outcomes) if isinstance(step, Attempt)]
    assert [(it.limit, it.connect_limit) for it in attempts] == [(5, 1)] * 4 + [(10, 2)]
