"""A pytest plugin for applications, which pytest loads once this package is installed.

Its fixture `strongroom_client` gives each test a client in a new namespace. The first test that needs it starts a
one-node cluster, from the program in `STRONGROOM_BIN` or on the `PATH`.
"""

from __future__ import annotations

import json
import os
import select
import shutil
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

# pytest inspects every name and signature in a plugin, which would resolve a lazy import.
if TYPE_CHECKING:
    from ._sync.client import Client

START_SECONDS = 120


@pytest.fixture
def strongroom_client(strongroom_environment: dict[str, str]) -> Iterator[Client]:
    """A client with all roles, in a new namespace. Keys can be destroyed without a waiting period."""
    with _connect(strongroom_environment) as client:
        yield client


@pytest.fixture
def strongroom_environment(_strongroom_cluster: dict[str, str]) -> dict[str, str]:
    """The variables that give another client or program the namespace and token of `strongroom_client`."""
    namespace = f"test-{uuid.uuid4().hex}"
    with _connect(_strongroom_cluster) as client:
        client.api.create_namespace({"name": namespace})
    return {**_strongroom_cluster, "STRONGROOM_NAMESPACE": namespace}


@pytest.fixture(scope="session")
def _strongroom_cluster(pytestconfig: pytest.Config) -> Iterator[dict[str, str]]:
    program = _find_program(pytestconfig)
    command = [sys.executable, "-I", str(Path(__file__).with_name("_dev_supervisor.py")), program]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("STRONGROOM_")}
    pipe = subprocess.PIPE
    with (
        tempfile.TemporaryFile() as log,
        # In its own session, the supervisor survives a signal to pytest's process group, and cleans up.
        subprocess.Popen(
            command, bufsize=0, stdin=pipe, stdout=pipe, stderr=log, env=environment, start_new_session=True
        ) as supervisor,
    ):
        assert supervisor.stdin  # noqa: S101
        assert supervisor.stdout  # noqa: S101
        try:
            has_output = select.select([supervisor.stdout], [], [], START_SECONDS)[0]
            if not has_output or not (line := supervisor.stdout.readline()).startswith(b"{"):
                log.seek(0)
                output = log.read().decode(errors="replace")
                problem = "failed" if has_output else f"was not ready after {START_SECONDS} seconds"
                pytest.fail(f"`{program} dev` {problem}. It must be release 0.6 or later.\n{output}", pytrace=False)
            cluster = json.loads(line)
            variables = {
                "STRONGROOM_ADDR": cluster["nodes"][0]["address"],
                "STRONGROOM_TOKEN": cluster["token"],
                "STRONGROOM_CACERT": cluster["ca"],
            }
            with _connect(variables) as client:
                client.call("PATCH", "/v1/cluster/settings", {"min_destruction_after": "0s"})
            yield variables
        finally:
            # Closing the pipe would not do, because a test's forked child may have inherited it.
            with suppress(BrokenPipeError):
                supervisor.stdin.write(b"\n")


def _find_program(config: pytest.Config) -> str:
    name = os.environ.get("STRONGROOM_BIN")
    # A test may already have changed the working directory.
    program = shutil.which(config.invocation_params.dir / name if name and os.sep in name else name or "strongroom")
    if program is None:
        problem = f"STRONGROOM_BIN is {name!r}, which is not a program" if name else "`strongroom` is not on the PATH"
        pytest.fail(f"{problem}: set STRONGROOM_BIN to the path of the `strongroom` binary", pytrace=False)
    return os.fspath(program)


def _connect(variables: Mapping[str, str]) -> Client:
    """A client that none of the developer's own variables affect."""
    from ._sync.client import Client  # noqa: PLC0415

    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith("STRONGROOM_")]:
            patch.delenv(name)
        return Client(
            variables["STRONGROOM_ADDR"],
            token=variables["STRONGROOM_TOKEN"],
            cacert=variables["STRONGROOM_CACERT"],
            namespace=variables.get("STRONGROOM_NAMESPACE"),
        )
