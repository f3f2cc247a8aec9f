"""Nodes that misbehave in known ways, over real connections."""

import http.server
import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import trustme

Script = tuple[int, Any, dict[str, str]]
"""Status, document and further headers of an answer."""
HANG, HANG_UP, NONSENSE = "hang", "hang up", "nonsense"
SLOW_HEAD, SLOW_BODY = "slow head", "slow body"
"""What a node may do in place of an answer."""


@dataclass
class Seen:
    """A request, and the connection that it came on, counted from the start of the node."""

    connection: int
    method: str
    path: str
    headers: dict[str, str]
    body: Any
    certificate: str | None
    """The first name in the client certificate."""


@dataclass
class Node:
    """`script` is what it does with each request, in order; the last one for ever. A function is given the request.

    Bytes are sent as they are, and then the node closes the connection.
    """

    script: list[Any]
    address: str = ""
    seen: list[Seen] = field(default_factory=list)
    closed: threading.Event = field(default_factory=threading.Event)
    """Set when the node has closed a connection."""
    ended: threading.Event = field(default_factory=threading.Event)


def refusal(code: str, status: int, **headers: str) -> Script:
    """An answer that is a problem."""
    document = {"type": f"/problems/{code}", "title": code, "status": status, "code": code, "request_id": "r1"}
    return status, document, {name.replace("_", "-"): value for name, value in headers.items()}


NO_LEADER = refusal("no_leader", 503, Retry_After="1")
NO_KEYS: Script = (200, {"keys": []}, {})
A_KEY: dict[str, Any] = {
    "name": "a",
    "id": "k1",
    "algorithm": "aes-256-gcm",
    "purpose": "encrypt_decrypt",
    "state": "enabled",
    "primary_version": 2,
    "created_at": "2026-07-01T02:03:04.567Z",
    "updated_at": "2026-07-01T02:03:04.567Z",
    "description": "",
    "labels": {},
    "deletion_protection": False,
    "exportable": False,
    "revision": 7,
    "rotation": {"period": "90d", "next_at": "2026-09-29T02:03:04.567Z"},
    "from_the_future": 1,
}


@contextmanager
def running(authority: trustme.CA, *script: Any) -> Iterator[Node]:
    """A node that serves on a free port until the end."""
    node = Node(list(script))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    authority.configure_trust(context)
    context.verify_mode = ssl.CERT_OPTIONAL
    server = Server(node, context)
    node.address = f"https://127.0.0.1:{server.server_address[1]}"
    thread = threading.Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    try:
        yield node
    finally:
        node.ended.set()
        server.shutdown()
        thread.join()
        server.server_close()


class Server(http.server.ThreadingHTTPServer):
    """A thread for each connection."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, node: Node, context: ssl.SSLContext) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.node, self.context, self.connections = node, context, 0

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Callers hang up, and some do not trust this node."""


class Connection(http.server.BaseHTTPRequestHandler):
    """Reads requests and does what the script says."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Server

    def setup(self) -> None:
        self.number = self.server.connections
        self.server.connections += 1
        self.request = self.server.context.wrap_socket(self.request, server_side=True)
        super().setup()

    def finish(self) -> None:
        super().finish()
        self.request.close()
        self.server.node.closed.set()

    def log_message(self, *arguments: Any) -> None:
        """Not a word."""

    def answer(self) -> None:
        node = self.server.node
        text = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = json.loads(text) if text else None
        headers = {name.lower(): value for name, value in self.headers.items()}
        peer = self.request.getpeercert()
        seen = Seen(self.number, self.command, self.path, headers, body, peer and peer["subjectAltName"][0][1])
        node.seen.append(seen)
        does = node.script[min(len(node.seen), len(node.script)) - 1]
        if callable(does):
            does = does(seen)
        if does == HANG:
            node.ended.wait(10)
        if does in (HANG, HANG_UP):
            self.close_connection = True
            return
        if isinstance(does, bytes):
            self.close_connection = True
            self.wfile.write(does)
            return
        if does in (SLOW_HEAD, SLOW_BODY):
            self.dribble(b"HTTP/1.1 200 OK\r\nX-Long: " if does == SLOW_HEAD else b"HTTP/1.1 200 OK\r\n\r\n")
            return
        status, document, extra = (200, "<html>", {}) if does == NONSENSE else does
        content = b"<html>" if does == NONSENSE else json.dumps(document).encode()
        self.send_response(status)
        for name, value in extra.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def dribble(self, beginning: bytes) -> None:
        """A byte now and then, for ever."""
        self.close_connection = True
        self.wfile.write(beginning)
        with suppress(OSError):
            while not self.server.node.ended.wait(0.05):
                self.wfile.write(b"a")

    do_GET = do_POST = do_PATCH = do_DELETE = answer  # noqa: N815
