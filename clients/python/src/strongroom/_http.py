"""The bytes of HTTP/1.1 requests and responses, without any I/O."""

from collections.abc import Mapping

import httptools

HEAD_BYTES_MAX = 128 * 1024
FIRST_FINAL_STATUS = 200


def request_bytes(method: str, target: str, host: str, headers: Mapping[str, str], content: bytes) -> bytes:
    """A whole request. The caller must have checked that no argument contains a line break."""
    lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    length = f"Content-Length: {len(content)}\r\n" if content or method != "GET" else ""
    # A compressed response would reveal something of its content by its length.
    fixed = "Accept: */*\r\nAccept-Encoding: identity\r\nUser-Agent: strongroom-python\r\n"
    return f"{method} {target} HTTP/1.1\r\nHost: {host}\r\n{fixed}{lines}{length}\r\n".encode() + content


class Response:
    """One response, parsed as its bytes arrive. The parser calls the methods whose names begin with `on_`."""

    def __init__(self, method: str) -> None:
        self.status = 0
        """0 until the headers are complete."""
        self.headers: dict[bytes, bytes] = {}
        """The names are in lowercase, and commas join the values of a repeated header."""
        self.body: list[bytes] = []
        self.received_bytes = 0
        self.is_complete = self.keeps_alive = False
        self._has_body = method != "HEAD"
        self._parser = httptools.HttpResponseParser(self)

    def feed(self, data: bytes) -> None:
        """Parse the next bytes. Empty `data` means that the connection has ended."""
        if not data:
            if not self.status or b"content-length" in self.headers or b"transfer-encoding" in self.headers:
                raise ConnectionError("the connection ended before the response was complete")
            self.is_complete = True
        self.received_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError, httptools.HttpParserUpgrade:
            raise ConnectionError("the response is not valid HTTP/1.1") from None
        if self.is_complete:
            # The parser refers to this object, and the cycle would keep a plaintext in memory until a collection.
            del self._parser
        elif not self.status and self.received_bytes > HEAD_BYTES_MAX:
            raise ConnectionError(f"the response has more than {HEAD_BYTES_MAX} bytes of headers")

    def take_body(self) -> bytes:
        """The part of the body that has arrived since the last call."""
        pieces, self.body = self.body, []
        return b"".join(pieces)

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise ConnectionError("a second response follows")

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self.status:
            name, value = name.lower(), value.rstrip()
            self.headers[name] = self.headers[name] + b", " + value if name in self.headers else value

    def on_headers_complete(self) -> None:
        if (status := self._parser.get_status_code()) < FIRST_FINAL_STATUS:
            self.headers.clear()
        else:
            self.status, self.is_complete = status, not self._has_body

    def on_body(self, piece: bytes) -> None:
        self.body.append(piece)

    def on_message_complete(self) -> None:
        if self.status:
            self.is_complete, self.keeps_alive = True, self._parser.should_keep_alive()
