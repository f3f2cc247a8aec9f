"""Decides when a node counts as hung. A retry adds load, so a busy node or a busy caller must not cause one."""

from collections.abc import Callable
from dataclasses import dataclass

SLICES = 8
SLICE_SECONDS_MAX = 1.0
LATENCY_FACTOR = 2


@dataclass(slots=True)
class NodeLatency:
    """The longest recent response time of a node. It decreases by one second per second."""

    zero_at: float = 0.0


class Timer:
    """The time limit of one step of an attempt, such as a handshake or an exchange. It starts with that step.

    The caller waits in slices, and a wait counts as one slice at most. If it took longer, the caller was not running,
    as when its event loop is blocked. The limit also grows while the node answers other requests slowly.
    """

    __slots__ = ("_checked_at", "_clock", "_deadline", "_latency", "_limit", "_slice", "_waited")

    def __init__(self, limit: float, deadline: float, latency: NodeLatency, clock: Callable[[], float]) -> None:
        self._limit, self._deadline, self._latency, self._clock = limit, deadline, latency, clock
        self._slice = min(limit / SLICES, SLICE_SECONDS_MAX)
        self._waited, self._checked_at = 0.0, clock()

    def next_wait(self) -> float:
        """The seconds to wait before the next check. Raises `TimeoutError` if none are left."""
        now = self._update()
        limit = self._limit + LATENCY_FACTOR * max(self._latency.zero_at - now, 0)
        seconds = min(self._slice, limit - self._waited, self._deadline - now)
        if seconds <= 0:
            raise TimeoutError(f"no answer within {self._waited:.2g} seconds")
        return seconds

    def record_response(self) -> None:
        """Tell the node's other timers how long this step took."""
        now = self._update()
        self._latency.zero_at = max(self._latency.zero_at, now + self._waited)

    def _update(self) -> float:
        now = self._clock()
        self._waited += min(now - self._checked_at, self._slice)
        self._checked_at = now
        return now
