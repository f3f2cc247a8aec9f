"""A program that runs a development cluster for `strongroom.testing`, until it reads a line or its input ends.

The input also ends when pytest is killed, so that neither processes nor files stay behind.
"""

import os
import subprocess
import sys
import tempfile

STOP_SECONDS = 10


def main(program: str) -> None:
    """The cluster's description goes to standard output."""
    with tempfile.TemporaryDirectory(prefix="strongroom-") as folder:
        command = [program, "dev", "--nodes", "1", "--base-port", "0", "--data-dir", f"{folder}/dev", "-o", "json"]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL) as dev:  # noqa: S603
            try:
                # The reader must see the end of the output if `dev` fails.
                os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
                sys.stdin.readline()
                dev.terminate()
                dev.wait(STOP_SECONDS)
            finally:
                dev.kill()


if __name__ == "__main__":
    main(sys.argv[1])
