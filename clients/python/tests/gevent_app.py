"""A program for `test_runtimes.py`, and a WSGI application for gunicorn.

The variable `STEPS` gives the order of `patch`, `import`, `create` and `call`. What it leaves out happens on first use.
"""

import importlib
import os
import ssl
from collections.abc import Callable
from functools import cache
from typing import Any

CALLS = 6


@cache
def client() -> Any:
    strongroom = importlib.import_module("strongroom")
    pool: Any = importlib.import_module("strongroom._sync.pool")
    # Half of the calls must wait for a connection.
    pool.CONCURRENCY_MAX = CALLS // 2
    has_context = "OWN_CONTEXT" in os.environ
    context = ssl.create_default_context(cadata=os.environ["STRONGROOM_CACERT"]) if has_context else None
    return strongroom.Client(cacert=context).with_login("jwt", jwt="jwt")


def concurrent_calls() -> bytes:
    gevent = importlib.import_module("gevent")
    # The last call runs in a native thread, which shares the client with the greenlets.
    starters = [gevent.spawn] * (CALLS - 1) + [gevent.get_hub().threadpool.spawn]
    calls = [start(client().encrypt, "together", b"%d" % row) for row, start in enumerate(starters)]
    return b"".join(call.get().ciphertext for call in calls)


def application(_environment: object, start_response: Callable[..., object]) -> list[bytes]:
    body = concurrent_calls()
    start_response("200 OK", [])
    return [body]


ACTIONS: dict[str, Callable[[], object]] = {
    "patch": lambda: importlib.import_module("gevent.monkey").patch_all(),
    "import": lambda: importlib.import_module("strongroom").Client,
    "create": client,
    "call": lambda: client().encrypt("alone", b"row"),
}
for step in os.environ["STEPS"].split():
    ACTIONS[step]()

if __name__ == "__main__":
    print(concurrent_calls().decode())
