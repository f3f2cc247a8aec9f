"""The routes that envelopes use, for a scripted node whose responses a test can delay or refuse."""

import base64
import hashlib
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import unquote

import trustme

from .scripted import Node, Script, Seen, refusal, running

WAIT_SECONDS = 20
SESSION = {"token": "session", "id": "s", "principal": "machine:m", "groups": [], "expires_at": "2999-01-01T00:00:00Z"}


def key_id(name: str) -> str:
    return "id:" + hashlib.sha256(name.encode()).hexdigest()[:32]


def wait_until(condition: Callable[[], object]) -> None:
    until = time.monotonic() + WAIT_SECONDS
    while not condition():
        assert time.monotonic() < until
        time.sleep(0.002)


class KeyService:
    """Every key exists. A wrapped key is a header, the data key itself and the key's name."""

    node: Node

    def __init__(self) -> None:
        self.refused: dict[str, Script] = {}
        """By key name."""
        self.responds = threading.Event()
        """While it is clear, successful responses are held back."""
        self.responds.set()
        self.on_request: Callable[[], object] = lambda: None

    @property
    def requests(self) -> int:
        return len(self.node.seen)

    def __call__(self, seen: Seen) -> Script:
        if seen.path.endswith("/login"):
            return 200, SESSION, {}
        if "batch" in seen.body:
            results = [self._item(seen, item) for item in seen.body["batch"]]
            response: Script = 200, {"results": [it[1] if it[0] == 200 else {"problem": it[1]} for it in results]}, {}
        else:
            response = self._item(seen, seen.body)
        self.on_request()
        if response[0] == 200:
            assert self.responds.wait(WAIT_SECONDS)
        return response

    def _item(self, seen: Seen, item: dict[str, Any]) -> Script:
        if "ciphertext" in item:
            wrapped = base64.b64decode(item["ciphertext"])
            name = wrapped[54:].decode()
        else:
            name = unquote(seen.path.split("/")[-2])
            name = next((known for known in "ab" if key_id(known) == name), name)
            wrapped = b"\1\1" + bytes.fromhex(key_id(name)[3:]) + (1).to_bytes(4) + os.urandom(32) + name.encode()
        if name in self.refused:
            return self.refused[name]
        document = {"plaintext": wrapped[22:54], "ciphertext": wrapped}
        encoded = {field: base64.b64encode(value).decode() for field, value in document.items()}
        return 200, {**encoded, "key": name, "version": 1, "compromised": "accept_compromised" in item}, {}


DISABLED = refusal("wrong_state", 409)


@contextmanager
def serving(authority: trustme.CA) -> Iterator[KeyService]:
    service = KeyService()
    with running(authority, service) as service.node:
        try:
            yield service
        finally:
            service.responds.set()
