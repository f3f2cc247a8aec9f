"""Which node a request goes to, and when it is sent again.

- A node that answers 503, or accepts no connection, did nothing. The next node is tried at once. There is a
  pause only after every node was tried. The first pauses are shorter than `Retry-After`, because a new leader is
  usually elected within a second.
- After a 429 the call waits for `Retry-After`, because the other nodes would forward it to the same leader. Only with
  load balancing does it try them first.
- Pauses have a random part, so that calls which failed together do not return together.
- If every node timed out, the limits double: the nodes may be slow, and would never finish within the same limits.
- The 502, 503 and 504 of a proxy say nothing of the node behind it: they count as no answer.
- A request without an answer is repeated. A read or a use changes nothing, and a change has an `Idempotency-Key`, with
  which the cluster makes it once. Only a login with the secret of a machine is not repeated.
- A 429 that stands for a wrong credential ends the call when every node was tried.

Nothing here sends, waits, or reads a clock of its own.
"""

from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from dataclasses import dataclass

from ._failure import Failure, Happened
from ._request import Answer
from .problems import ConfigurationError, OutcomeUnknown, Unreachable

CONNECT_SECONDS = 1.0
PAUSE_FIRST = 0.05
PAUSE_MAX = 1.0
JITTER_SHARE = 0.25
BARRED = (401, 403)
TOO_MANY, BAD_GATEWAY, UNAVAILABLE, NO_ANSWER = 429, 502, 503, 504
NOT_FINAL = (TOO_MANY, BAD_GATEWAY, UNAVAILABLE, NO_ANSWER)


@dataclass(frozen=True, slots=True)
class Limits:
    """In seconds."""

    deadline: float
    """For a call, all attempts included."""
    attempt: float
    """For one attempt. A node that exceeds it counts as hung."""

    def __post_init__(self) -> None:
        if not (self.deadline > 0 and self.attempt > 0):
            raise ConfigurationError("deadline and attempt_timeout must be greater than 0 seconds")


@dataclass(frozen=True, slots=True)
class Attempt:
    """Send the request to this node, and wait so many seconds for the answer."""

    node: int
    limit: float
    connect_limit: float
    """For the TCP handshake, and again for that of TLS."""


@dataclass(frozen=True, slots=True)
class Pause:
    """Wait."""

    seconds: float


@dataclass(frozen=True, slots=True)
class Done:
    """The final answer, and the node that gave it."""

    node: int
    answer: Answer


Outcome = Answer | Failure
Steps = Generator[Attempt | Pause | Done, Outcome | None]


def search(
    addresses: Sequence[str],
    first: int,
    limits: Limits,
    *,
    is_change: bool,
    clock: Callable[[], float],
    is_repeated: bool = True,
    is_divisible: bool = False,
    choose: Callable[[Sequence[int]], int] | None = None,
    jitter: Callable[[], float] = lambda: 0,
) -> Steps:
    """The steps of one call, the last of which is `Done`. Each attempt is told its outcome.

    `choose` picks the node of each attempt among those not yet tried. Without it they are tried in order.
    `jitter` returns a random number from 0 to 1. A request that `is_divisible` ends when it misses a node's deadline.

    Raises `Unreachable` when no node answered, and `OutcomeUnknown` when an attempt may have made the change and no
    later one could tell.
    """
    give_up = clock() + limits.deadline
    pause, maybe_done = PAUSE_FIRST, False
    scale, rate_limited_rounds = 1, 0
    last_round: dict[int, Outcome] = {}
    refused: Answer | None = None
    while True:
        this_round: dict[int, Outcome] = {}
        untried = [(first + step) % len(addresses) for step in range(len(addresses))]
        while untried and clock() < give_up:
            node = choose(untried) if choose else untried[0]
            untried.remove(node)
            outcome = yield Attempt(node, limits.attempt * scale, min(limits.attempt, CONNECT_SECONDS) * scale)
            if outcome is None:
                raise TypeError("internal error: a request attempt ended without an outcome")
            this_round[node] = outcome
            if not is_repeated and may_have_happened(outcome):
                raise failure(addresses, {node: outcome}, outcome if isinstance(outcome, Answer) else None, True)
            maybe_done = maybe_done or (is_change and may_have_happened(outcome))
            if not isinstance(outcome, Answer):
                continue
            if outcome.status not in NOT_FINAL or (is_divisible and outcome.missed_the_deadline()):
                # An earlier attempt may have revoked the token of this one.
                if maybe_done and outcome.status in BARRED:
                    raise unknown(outcome)
                yield Done(node, outcome)
                return
            if outcome.status == TOO_MANY and not (choose or outcome.refuses_the_credential):
                first = (node + 1) % len(addresses)
                break
        last_round = this_round or last_round
        # The deadline may cut the last round short, and an earlier response says more than that timeout.
        refused = next((it for it in reversed(last_round.values()) if isinstance(it, Answer)), refused)
        seconds = wait(refused, pause)
        is_refused = refused is not None and refused.refuses_the_credential
        if is_refused or is_hopeless(last_round.values()) or clock() + seconds >= give_up:
            if refused is None or maybe_done:
                raise failure(addresses, last_round, refused, maybe_done)
            yield Done(first, refused)
            return
        if all(isinstance(it, Failure) and it.is_timeout for it in last_round.values()):
            scale *= 2
        rate_limited_rounds += refused is not None and refused.status == TOO_MANY
        # Each further 429 spreads the calls over more time. Half of the remaining time is kept for the next attempt.
        spread = min(seconds * max(rate_limited_rounds, JITTER_SHARE), (give_up - clock() - seconds) / 2)
        yield Pause(seconds + spread * jitter())
        pause = min(pause * 2, PAUSE_MAX)


def may_have_happened(outcome: Outcome) -> bool:
    """Whether an attempt to change something may have succeeded."""
    if isinstance(outcome, Answer):
        # A proxy answers 503 also when the connection broke after it had sent the request on.
        is_of_a_proxy = outcome.status == UNAVAILABLE and outcome.problem() is None
        return is_of_a_proxy or outcome.status in (BAD_GATEWAY, NO_ANSWER)
    return outcome.happened is Happened.UNKNOWN


def is_hopeless(outcomes: Iterable[Outcome]) -> bool:
    """Whether waiting does not help with any node."""
    return all(isinstance(it, Failure) and it.happened is Happened.HOPELESS for it in outcomes)


def wait(refused: Answer | None, pause: float) -> float:
    """How long to pause after every node was tried: after 429 for the whole `Retry-After`."""
    if refused is None:
        return pause
    asked = 1.0 if refused.retry_after is None else refused.retry_after
    return max(PAUSE_FIRST, max(asked, pause) if refused.status == TOO_MANY else min(asked, pause))


def failure(
    addresses: Sequence[str], outcomes: Mapping[int, Outcome], refused: Answer | None, maybe_done: bool
) -> OutcomeUnknown | Unreachable:
    """The error of a call that ends without a final answer. `refused` is its last answer, if it had one."""
    if refused is not None:
        return unknown(refused)
    tried = [f"{addresses[node]}: {it.why}" for node, it in outcomes.items() if isinstance(it, Failure)]
    return Unreachable(tried, maybe_done)


def unknown(last: Answer) -> OutcomeUnknown:
    """The error when the last attempt did nothing, but an earlier one may have made the change."""
    problem = last.problem() or {}
    if problem.get("code") == OutcomeUnknown.code:
        return OutcomeUnknown(problem)
    said = problem.get("code", f"status {last.status}")
    detail = f"an earlier attempt may have succeeded; the last attempt failed with {said}"
    request_id = problem.get("request_id")
    return OutcomeUnknown({"code": OutcomeUnknown.code, "status": 504, "detail": detail, "request_id": request_id})
