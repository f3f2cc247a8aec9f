"""HTTP/1.1 as nodes and proxies send it."""

import itertools
import random
from typing import Any

import pytest
import trustme

from strongroom import problems
from strongroom._http import HEAD_BYTES_MAX, Response

from .conftest import Connect
from .scripted import A_KEY, running

OK = b"HTTP/1.1 200 OK\r\n"
SIZED = OK + b"Content-Length: 2\r\n\r\n{}"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n1;a=b\r\n{\r\n1\r\n}\r\n0\r\nRetry-After: 1\r\n\r\n"
UNTIL_THE_END = OK + b"\r\n{}"


def parsed(*pieces: bytes, method: str = "GET") -> Response:
    """The connection ends after the last piece."""
    response = Response(method)
    for piece in [*pieces, b""]:
        if not response.is_complete:
            response.feed(piece)
    return response


@pytest.mark.parametrize(
    ("data", "keeps_alive"),
    [
        (SIZED, True),
        (CHUNKED, True),
        (UNTIL_THE_END, False),
        (b"HTTP/1.1 103 Early Hints\r\nRetry-After: 1\r\n\r\n" + SIZED, True),
        (SIZED.replace(OK, OK + b"Connection: close\r\n"), False),
        (SIZED.replace(b"1.1", b"1.0"), False),
    ],
)
def test_a_response_may_arrive_in_any_pieces(data: bytes, keeps_alive: bool) -> None:
    for seed in range(20):
        cuts = [0, *sorted(random.Random(seed).sample(range(1, len(data)), seed)), len(data)]
        response = parsed(*(data[start:end] for start, end in itertools.pairwise(cuts)))
        assert (response.status, response.take_body(), response.keeps_alive) == (200, b"{}", keeps_alive), seed
        assert b"retry-after" not in response.headers


@pytest.mark.parametrize("data", [SIZED, CHUNKED])
def test_a_truncated_response_is_an_error(data: bytes) -> None:
    for length in range(len(data)):
        with pytest.raises(ConnectionError, match="ended before"):
            parsed(data[:length])


@pytest.mark.parametrize(
    "data",
    [
        b"SSH-2.0\r\n",
        SIZED + SIZED,
        CHUNKED.replace(OK, OK + b"Content-Length: 2\r\n"),
        b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n",
        OK + b"Long: " + b"a" * HEAD_BYTES_MAX,
    ],
    ids=["another protocol", "two responses", "two lengths", "an upgrade", "endless headers"],
)
def test_an_invalid_response_is_an_error(data: bytes) -> None:
    with pytest.raises(ConnectionError, match=r"not valid|bytes of headers"):
        parsed(data)


def test_the_response_to_head_has_no_body() -> None:
    assert parsed(SIZED.removesuffix(b"{}"), method="HEAD").is_complete


def test_a_connection_that_the_node_closed_is_not_used(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, CHUNKED, UNTIL_THE_END) as node:
        client = connect(node.address, cacert=ca)
        assert client.call("GET", "/v1/a b/é?c=%20#d") == {}
        assert node.seen[0].path == "/v1/a%20b/%C3%A9?c=%20%23d"
        assert node.closed.wait(30)
        # A login with a secret is never repeated, so it would fail on the closed connection.
        assert client.api.login({"method": "machine", "secret": "s"}) == {}


def test_a_response_has_a_size_limit(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    for package in ["_sync", "_async"]:
        monkeypatch.setattr(f"strongroom.{package}.caller.ANSWER_BYTES_MAX", 100)
    with running(authority, (200, A_KEY, {})) as node, pytest.raises(problems.Unreachable, match="more than 100 bytes"):
        connect(node.address, cacert=ca).login("machine", secret="s")


def test_a_broken_stream_is_an_error_and_is_not_repeated(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, CHUNKED, CHUNKED[:-20]) as node:
        api = connect([node.address] * 2, cacert=ca).with_request_id_prefix("report").api
        assert b"".join(api.make_report()) == b"{}"
        with pytest.raises(problems.Unreachable, match="ended before"):
            list(api.make_report())
        assert [seen.headers["x-request-id"][:7] for seen in node.seen] == ["report."] * 2


def test_no_argument_can_add_a_header(ca: str, connect: Connect) -> None:
    client = connect("127.0.0.1:1", cacert=ca)
    for prefix in ["", "a b", "a\r\nb: c", "é", "a" * 96]:
        with pytest.raises(problems.ConfigurationError, match="1 to 95 visible ASCII characters"):
            client.with_request_id_prefix(prefix)
    with pytest.raises(TypeError, match="prefix must be str, not bytes"):
        client.with_request_id_prefix(b"ticket")
    with pytest.raises(problems.ConfigurationError, match="must be an HTTP method"):
        client.call("POST / HTTP/1.1\r\n", "/v1/keys")
    revision: Any = '1"\r\nb: c'
    with pytest.raises(ValueError, match="invalid literal"):
        client.keys.rotate("a", revision=revision)
