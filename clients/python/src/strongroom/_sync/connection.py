# Written by generate.py from _async/connection.py: change that file.
"""One TLS connection to a node.

The socket never blocks, and TLS runs on memory buffers. A connection therefore belongs to no event loop, and works
with an `SSLContext` that was made before or after gevent patched the `ssl` module.
"""

import os
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .. import _blocking
from .._http import Response
from .._timer import Timer

RECEIVE_BYTES = 64 * 1024


class Connection:
    """Its methods raise `OSError`, after which it must be closed."""

    def __init__(self, tcp: socket.socket, context: ssl.SSLContext, host: str) -> None:
        self.context, self.idle_since = context, 0.0
        self._tcp, self._incoming, self._outgoing = tcp, ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)

    def shake_hands(self, timer: Timer) -> None:
        """Complete the TLS handshake. Its last message is sent with the first request."""
        while True:
            with suppress(ssl.SSLWantReadError):
                self._tls.do_handshake()
                timer.record_response()
                return
            self._flush(timer)
            if not self._fill(timer):
                raise ConnectionError("the connection ended during the TLS handshake")

    def send(self, request: bytes, timer: Timer) -> None:
        """Send a whole request."""
        self._tls.write(request)
        # A node may reject a request and close the connection without reading all of it. Its response says why.
        with suppress(ConnectionError):
            self._flush(timer)

    def receive(self, response: Response, timer: Timer) -> None:
        """Wait for more bytes of `response`, and parse them."""
        if not self._fill(timer):
            response.feed(b"")
        try:
            while not response.is_complete:
                response.feed(self._tls.read(RECEIVE_BYTES))
        except ssl.SSLWantReadError:
            pass

    def is_quiet(self) -> bool:
        """Whether the node has neither closed the connection nor sent anything since its last response."""
        try:
            self._tcp.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError) and not self._incoming.pending
        return False

    def close(self) -> None:
        """Close the socket."""
        self._tcp.close()

    def _flush(self, timer: Timer) -> None:
        unsent = memoryview(self._outgoing.read())
        while unsent:
            try:
                unsent = unsent[self._tcp.send(unsent) :]
            except BlockingIOError:
                _blocking.wait_for_socket(self._tcp, timer.next_wait(), to_write=True)

    def _fill(self, timer: Timer) -> int:
        """Return the number of bytes received, which is 0 at the end of the connection."""
        while True:
            # Read after a timeout too: the bytes may have arrived while this process was busy.
            _blocking.wait_for_socket(self._tcp, timer.next_wait())
            try:
                return self._incoming.write(self._tcp.recv(RECEIVE_BYTES))
            except BlockingIOError:
                pass


def connect(
    host: str, port: int, context: ssl.SSLContext, dns_seconds: float, start_timer: Callable[[], Timer]
) -> Connection:
    """Connect to the first IP address of `host` that accepts. Each step has a timer of its own."""
    *others, last = _blocking.resolve(host, port, dns_seconds)
    for target in others:
        with suppress(OSError):
            tcp = _connect_tcp(target, start_timer())
            break
    else:
        tcp = _connect_tcp(last, start_timer())
    try:
        # The caller's own context might offer HTTP/2.
        context.set_alpn_protocols(["http/1.1"])
        connection = Connection(tcp, context, host)
        connection.shake_hands(start_timer())
    except BaseException:
        tcp.close()
        raise
    return connection


def _connect_tcp(target: tuple[Any, ...], timer: Timer) -> socket.socket:
    family, kind, protocol, _, address = target
    tcp = socket.socket(family, kind, protocol)
    try:
        tcp.setblocking(False)
        tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(BlockingIOError):
            tcp.connect(address)
        while not _blocking.wait_for_socket(tcp, timer.next_wait(), to_write=True):
            pass
        if code := tcp.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
    except BaseException:
        tcp.close()
        raise
    return tcp
