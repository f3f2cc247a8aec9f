"""The clients against nodes that misbehave in known ways."""

import socket
import time
from datetime import timedelta
from typing import Any

import pytest
import trustme

from strongroom import problems
from strongroom.models import Ciphertext

from .conftest import Connect
from .scripted import A_KEY, HANG, HANG_UP, NO_KEYS, NO_LEADER, NONSENSE, SLOW_BODY, SLOW_HEAD, Script, refusal, running


def nobody() -> str:
    """An address where nobody listens."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


def test_it_finds_the_live_node_and_stays_with_it(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, NO_LEADER) as sick, running(authority, NO_KEYS) as well:
        client = connect([nobody(), sick.address, well.address], token="t0ken", cacert=ca)
        started = time.monotonic()
        for _ in range(3):
            assert list(client.keys.list()) == []
        assert time.monotonic() - started < 1
        assert (len(sick.seen), len(well.seen)) == (1, 3)
        assert well.seen[0].headers["authorization"] == "Bearer t0ken"


def test_who_is_sent_elsewhere_takes_another_connection(authority: trustme.CA, ca: str, connect: Connect) -> None:
    """One address may stand for many nodes, and a connection leads to one of them."""
    leaving, busy = refusal("shutting_down", 503), refusal("hsm_unavailable", 503)
    with running(authority, NO_KEYS, NO_KEYS, NO_LEADER, leaving, HANG, busy, NO_KEYS) as node:
        client = connect(node.address, cacert=ca, attempt_timeout=2)
        for _ in range(3):
            list(client.keys.list())
        assert [seen.connection for seen in node.seen] == [0, 0, 0, 1, 2, 3, 3]


def test_a_change_keeps_its_key_over_all_repeats(authority: trustme.CA, ca: str, connect: Connect) -> None:
    script = [HANG_UP, HANG, refusal("outcome_unknown", 504), NO_LEADER, refusal("already_exists", 409)]
    with running(authority, *script) as node:
        client = connect(node.address, cacert=ca, attempt_timeout=2)
        with pytest.raises(problems.AlreadyExists) as raised:
            client.keys.create("a", rotation_period=timedelta(days=90))
        assert len(node.seen) == 5
        for seen in node.seen:
            assert seen.headers["idempotency-key"] == raised.value.idempotency_key
            assert (seen.method, seen.path) == ("POST", "/v1/keys")
            assert seen.body == {"name": "a", "rotation": {"period": "7776000000ms"}}


def test_what_may_have_happened_can_be_repeated_later(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, HANG_UP, NO_LEADER) as node:
        client = connect(node.address, cacert=ca)
        with pytest.raises(problems.OutcomeUnknown) as raised:
            client.with_deadline(1.5).keys.rotate("a")
        node.script = [(200, A_KEY, {})]
        key = raised.value.idempotency_key
        assert client.keys.rotate("a", idempotency_key=key).primary_version == 2
        assert {seen.headers["idempotency-key"] for seen in node.seen} == {key}


def test_a_change_with_a_strange_answer_is_not_made_twice(authority: trustme.CA, ca: str, connect: Connect) -> None:
    """The status says that it happened, the document is no key: the repeat needs the same idempotency key."""
    answers: list[Any] = [{}, {**A_KEY, "revision": "7"}, [], None]
    for strange in answers:
        with running(authority, (200, strange, {}), (200, A_KEY, {})) as node:
            client = connect(node.address, cacert=ca)
            with pytest.raises(problems.UnexpectedAnswer) as raised:
                client.keys.rotate("a")
            assert not raised.value.is_definite
            client.keys.rotate("a", idempotency_key=raised.value.idempotency_key)
            first, second = (seen.headers["idempotency-key"] for seen in node.seen)
            assert first == second
    with running(authority, (201, {"id": "t1"}, {})) as node:
        with pytest.raises(problems.UnexpectedAnswer) as raised:
            connect(node.address, cacert=ca).tokens.create("t")
        assert raised.value.idempotency_key == node.seen[0].headers["idempotency-key"]


def test_what_changes_nothing_leaves_no_doubt(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, NONSENSE) as node:
        client = connect(node.address, cacert=ca)
        for call, argument in [(client.keys.read, "a"), (client.random, 1), (client.decrypt_any, b"")]:
            with pytest.raises(problems.UnexpectedAnswer) as raised:
                call(argument)
            assert raised.value.is_definite
        node.script = [(200, {"results": []}, {})]
        with pytest.raises(problems.UnexpectedAnswer) as raised:
            client.encrypt_batch("a", [b""])
        assert raised.value.is_definite
        for strange in [{}, {"keys": 1}, {"keys": [{}]}]:
            node.script = [(200, strange, {})]
            with pytest.raises(problems.UnexpectedAnswer) as raised:
                list(client.keys.list())
            assert raised.value.is_definite


def test_a_handshake_that_is_given_up_leaves_no_connection(ca: str, connect: Connect) -> None:
    with socket.create_server(("127.0.0.1", 0)) as mute:
        client = connect(f"127.0.0.1:{mute.getsockname()[1]}", cacert=ca, deadline=0.3, attempt_timeout=0.3)
        with pytest.raises(problems.Unreachable):
            client.random(1)
        connection, _ = mute.accept()
        with connection:
            connection.settimeout(5)
            while connection.recv(4096):
                pass


@pytest.mark.parametrize("does", [SLOW_HEAD, SLOW_BODY])
def test_a_slow_answer_does_not_stretch_the_limits(authority: trustme.CA, ca: str, connect: Connect, does: str) -> None:
    """Each byte comes in time, the whole does not."""
    with running(authority, does) as node:
        client = connect(node.address, cacert=ca, deadline=1.0, attempt_timeout=0.4)
        started = time.monotonic()
        with pytest.raises(problems.Unreachable) as raised:
            client.keys.rotate("a")
        assert time.monotonic() - started < 1.3
        assert not raised.value.is_definite
        assert len(node.seen) >= 2


def test_a_dry_run_is_asked_for_and_confirmed(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, (200, {"dry_run": True}, {})) as node:
        client = connect(node.address, cacert=ca)
        assert client.keys.create("a", dry_run=True) is None
        assert client.keys.update("a", description="", dry_run=True) is None
        assert client.keys.schedule_version_destruction("a", 1, dry_run=True, revision=7) is None
        assert client.tokens.revoke("t", dry_run=True) is None
        assert {seen.path.partition("?")[2] for seen in node.seen} == {"dry_run=true"}
        assert node.seen[2].headers["if-match"] == '"7"'
        # Something on the way took it out of the request: the key was rotated.
        node.script = [(200, A_KEY, {})]
        with pytest.raises(problems.UnexpectedAnswer) as raised:
            client.keys.rotate("a", dry_run=True)
        assert not raised.value.is_definite


def test_no_server_and_no_trust_are_told_apart(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    with running(trustme.CA(), NO_KEYS) as foreign:
        nodes, started = [foreign.address, foreign.address.replace("127.0.0.1", "localhost")], time.monotonic()

        def said(**options: Any) -> str:
            with pytest.raises(problems.Unreachable) as raised:
                connect(nodes, **options).keys.read("a")
            return str(raised.value).removeprefix(f"no node answered: {', '.join(nodes)}: ")

        unsigned = "did not sign the certificate of the node"
        assert said(cacert=ca) == f"the CA in `cacert` {unsigned}: set `cacert` to the CA of its cluster"
        monkeypatch.delenv("STRONGROOM_CACERT", raising=False)
        assert said().endswith("set STRONGROOM_CACERT or `cacert` to the CA of its cluster")
        monkeypatch.setenv("STRONGROOM_CACERT", ca)
        variable = "STRONGROOM_CACERT"
        assert said() == f"the CA in {variable} {unsigned}: set {variable} to the CA of its cluster"
        assert time.monotonic() - started < 2
    with running(authority, NO_KEYS) as node:
        elsewhere = node.address.replace("127.0.0.1", "localhost")
        with pytest.raises(problems.Unreachable, match="the node's certificate was rejected: Hostname mismatch"):
            connect(elsewhere, cacert=ca).keys.read("a")
    with pytest.raises(problems.Unreachable) as raised:
        connect(nobody(), cacert=ca, deadline=0.3).keys.rotate("a")
    assert raised.value.is_definite


def test_who_has_no_token_is_told_so(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("STRONGROOM_TOKEN", raising=False)
    with running(authority, refusal("unauthenticated", 401)) as node:
        for options, says in [({}, "set STRONGROOM_TOKEN or `token`"), ({"token": "old"}, "unauthenticated: unauth")]:
            client = connect(node.address, cacert=ca, **options)
            for call in [client.keys.rotate, client.keys.read, client.data_key]:
                with pytest.raises(problems.Unauthenticated, match=says):
                    call("a")


def test_what_cannot_be_sent_is_an_error_of_this_package(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, HANG) as node:
        client = connect(node.address, cacert=ca)
        for path in ["v1/keys", "0/v1/keys", "@other/v1/keys", "", "/v1/keys\n"]:
            for method in ["GET", "POST"]:
                with pytest.raises(problems.ConfigurationError, match="path"):
                    client.call(method, path)
        assert node.seen == []
        (client.aclose if hasattr(client, "aclose") else client.close)()
        for call in [client.health, lambda: client.keys.read("a"), lambda: client.keys.rotate("a")]:
            with pytest.raises(problems.StrongroomError, match="the client is closed") as raised:
                call()
            assert raised.value.is_definite


def test_strange_answers_are_errors_without_their_text(authority: trustme.CA, ca: str, connect: Connect) -> None:
    for strange in [NONSENSE, (200, {"plaintext": "s3cret!"}, {}), (302, {}, {"Location": "https://other"})]:
        with running(authority, strange) as node:
            with pytest.raises(problems.UnexpectedAnswer) as raised:
                connect(node.address, cacert=ca).decrypt("a", b"")
            error: BaseException | None = raised.value
            while error is not None:
                assert "s3cret" not in str(error)
                assert "html" not in str(error)
                error = error.__context__


def test_pages_follow_one_another(authority: trustme.CA, ca: str, connect: Connect) -> None:
    first: Script = (200, {"keys": [A_KEY], "next_page_token": "a&b"}, {})
    with running(authority, first, (200, {"keys": [{**A_KEY, "name": "b"}]}, {})) as node:
        keys = list(connect(node.address, cacert=ca).keys.list(state="enabled", label=("team", "a b")))
        assert [key.name for key in keys] == ["a", "b"]
        query = "/v1/keys?page_size=1000&state=enabled&label=team%3Aa+b"
        assert [seen.path for seen in node.seen] == [query, f"{query}&page_token=a%26b"]


def test_a_label_is_text_or_a_tuple(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, NO_KEYS) as node:
        client = connect(node.address, cacert=ca)
        for label in ["team=a=b:c", "team:a=b:c", ("team", "a=b:c")]:
            assert list(client.keys.list(label=label)) == []
        assert {seen.path for seen in node.seen} == {"/v1/keys?page_size=1000&label=team%3Aa%3Db%3Ac"}
        wrong: list[Any] = ["team", "=a", ("team",), ("a:b", "c"), ("team", 1), {"team": "a"}]
        for label in wrong:
            with pytest.raises(TypeError, match="a label must be"):
                client.keys.list(label=label)
        assert len(node.seen) == 3


def test_what_is_not_bytes_is_refused_before_it_is_sent(authority: trustme.CA, ca: str, connect: Connect) -> None:
    sealed = Ciphertext(b"a", "k", 1)
    with running(authority, refusal("malformed", 400)) as node:
        client = connect(node.address, cacert=ca)
        calls: list[tuple[Any, ...]] = [
            (client.encrypt, "k", "text"),
            (client.decrypt, "k", sealed),
            (client.decrypt_any, sealed),
            (client.reencrypt, "k", sealed),
            (client.encrypt_batch, "k", [b"a", (b"b", b"aad")]),
            (client.decrypt_batch, "k", [sealed]),
            (client.reencrypt_batch, "k", b"bytes"),
        ]
        for call, *arguments in calls:
            with pytest.raises(TypeError, match="bytes"):
                call(*arguments)
        named: list[tuple[Any, dict[str, Any]]] = [
            (client.data_key, {"key": "k", "aad": "text"}),
            (client.data_key_sealed, {"key": "k", "recipient": "text"}),
            (client.decrypt_sealed, {"key": "k", "ciphertext": sealed, "recipient": b""}),
            (client.random_sealed, {"count": 1, "recipient": "text"}),
        ]
        for call, given in named:
            with pytest.raises(TypeError, match="must be bytes, not"):
                call(**given)
        assert node.seen == []


def test_names_cannot_leave_their_place_in_the_path(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, refusal("not_found", 404)) as node:
        client = connect(node.address, cacert=ca)
        with pytest.raises(problems.NotFound):
            client.keys.disable("../x?y#z é")
        assert node.seen[0].path == "/v1/keys/..%2Fx%3Fy%23z%20%C3%A9/disable"
        for name in ["", ".", ".."]:
            with pytest.raises(problems.ConfigurationError):
                client.keys.read(name)
        for key in ["", "a\nb", "k" * 256]:
            with pytest.raises(problems.ConfigurationError):
                client.keys.rotate("a", idempotency_key=key)
        assert len(node.seen) == 1


def test_a_patch_contains_what_was_given(authority: trustme.CA, ca: str, connect: Connect) -> None:
    cases: list[tuple[dict[str, Any], dict[str, Any]]] = [
        ({"description": ""}, {"description": ""}),
        ({"labels": {"team": "a", "old": None}}, {"labels": {"team": "a", "old": None}}),
        ({"stop_rotation": True}, {"rotation": None}),
        ({"rotation_period": timedelta(hours=1)}, {"rotation": {"period": "3600000ms"}}),
        ({"deletion_protection": False, "revision": 7}, {"deletion_protection": False}),
    ]
    with running(authority, (200, A_KEY, {})) as node:
        client = connect(node.address, cacert=ca)
        for given, _ in cases:
            client.keys.update("a", **given)
        assert [seen.body for seen in node.seen] == [body for _, body in cases]
        assert [seen.headers.get("if-match") for seen in node.seen] == [None, None, None, None, '"7"']


def test_health_is_asked_of_one_node_once(authority: trustme.CA, ca: str, connect: Connect) -> None:
    health = {"phase": "recovering", "hsm": {"kind": "embedded", "state": "healthy"}, "version": "0", "role": None}
    with running(authority, NO_KEYS) as well, running(authority, (503, health, {})) as sick:
        client = connect([well.address, sick.address], cacert=ca)
        assert client.health(client.addresses[1]).phase == "recovering"
        assert (len(well.seen), len(sick.seen)) == (0, 1)
        with pytest.raises(problems.ConfigurationError):
            client.health("elsewhere")


@pytest.mark.parametrize(("header", "receipt"), [("0", 0), ("12", 12), (None, None), ("-1", None), ("9" * 21, None)])
def test_the_receipt_is_the_header(
    authority: trustme.CA, ca: str, connect: Connect, header: str | None, receipt: int | None
) -> None:
    headers = {} if header is None else {"X-Strongroom-Audit": header}
    good = (200, {"ciphertext": "AA==", "key": "a", "version": 1}, headers)
    with running(authority, good, refusal("too_large", 413, **headers)) as node:
        client = connect(node.address, cacert=ca)
        result = client.encrypt("a", b"x")
        assert result == Ciphertext(b"\0", "a", 1)
        with pytest.raises(problems.TooLarge) as raised:
            client.encrypt("a", b"x")
        (item,) = client.encrypt_batch("a", [b"x"])
        assert result.receipt == raised.value.receipt == item.receipt == receipt
