"""What the benchmarks share: a cluster of one node, and the measurement of CPU time."""

import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from strongroom import AsyncClient, Client


@dataclass(frozen=True)
class Node:
    """The first node of a development cluster."""

    address: str
    ca: str
    pid: int
    token: str = field(repr=False)

    @classmethod
    def of(cls, cluster_json: str) -> Self:
        """The node that the content of `cluster.json` describes."""
        cluster = json.loads(cluster_json)
        return cls(cluster["nodes"][0]["address"], cluster["ca"], cluster["nodes"][0]["pid"], cluster["token"])

    def client(self) -> Client:
        """A new client."""
        return Client(self.address, token=self.token, cacert=self.ca)

    def async_client(self) -> AsyncClient:
        """A new `async` client."""
        return AsyncClient(self.address, token=self.token, cacert=self.ca)

    def cpu_seconds(self) -> float:
        """The CPU time that the node has used, in steps of a clock tick."""
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def running_node() -> Iterator[Node]:
    """Start a cluster from `STRONGROOM_BIN`, unless `STRONGROOM_DEV` names the data directory of a running one."""
    if running := os.environ.get("STRONGROOM_DEV"):
        yield Node.of(Path(running, "cluster.json").read_text())
        return
    program = os.environ.get("STRONGROOM_BIN", "strongroom")
    with tempfile.TemporaryDirectory() as folder:
        command = [program, "dev", "--nodes", "1", "--base-port", "0", "--data-dir", f"{folder}/data", "-o", "json"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as dev:
            try:
                if not (dev.stdout and (line := dev.stdout.readline())):
                    raise SystemExit(f"`{program} dev` ended before its cluster was ready")
                yield Node.of(line)
            finally:
                dev.terminate()


def cpu_seconds(functions: Sequence[Callable[[], object]], *, calls: int = 1, rounds: int = 5) -> list[float]:
    """The CPU time of one call of each function, as the minimum of several rounds of `calls` calls.

    The functions take turns, so that a change in the machine's load affects them all.
    """
    best = [float("inf")] * len(functions)
    for _ in range(rounds):
        for index, function in enumerate(functions):
            started_at = time.process_time()
            for _ in range(calls):
                function()
            best[index] = min(best[index], (time.process_time() - started_at) / calls)
    return best


def print_figure(name: str, value: str) -> None:
    """Print a row of the table, in the form that `cargo xtask measure` collects."""
    print(f"FIGURE {name:42} = {value}", flush=True)
