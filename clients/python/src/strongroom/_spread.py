"""Chooses the node for each attempt of a cryptographic operation, by the rules of the Rust client."""

import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass

AVOIDANCE_MIN = 2.0
"""The fewest seconds for which a node is avoided after a failed attempt."""
DELAY_FACTOR = 4
"""After an attempt, a node ranks behind the others for this multiple of the attempt's duration."""


@dataclass(slots=True)
class NodeLoad:
    """The load and health of one node."""

    in_flight: int = 0
    has_failed: bool = False
    due_at: float = float("-inf")
    """When a failed node may be tried again. Among equally busy nodes the earliest is chosen, so that even a single
    caller sends less to a slow node."""

    def rank(self, now: float) -> tuple[bool, int, float]:
        """The node with the lowest rank gets the next attempt."""
        # Only one request at a time finds out whether a failed node has recovered.
        is_avoided = self.has_failed and (now < self.due_at or self.in_flight > 0)
        return is_avoided, 0 if is_avoided else self.in_flight, self.due_at


class LoadBalancer:
    """The state that a client shares with its copies in one process."""

    def __init__(self, nodes: int, clock: Callable[[], float]) -> None:
        self._nodes = [NodeLoad() for _ in range(nodes)]
        self._clock = clock
        self._lock = threading.Lock()

    def begin(self, candidates: Sequence[int]) -> int:
        """Choose one of `candidates` for an attempt. Call `finish` when it ends."""
        with self._lock:
            now = self._clock()
            node = min(candidates, key=lambda candidate: self._nodes[candidate].rank(now))
            self._nodes[node].in_flight += 1
            return node

    def finish(self, node: int, seconds: float, *, is_healthy: bool) -> None:
        """Record the end of an attempt that took `seconds`."""
        with self._lock:
            load = self._nodes[node]
            load.in_flight -= 1
            load.has_failed = not is_healthy
            load.due_at = self._clock() + (0 if is_healthy else AVOIDANCE_MIN) + seconds * DELAY_FACTOR
