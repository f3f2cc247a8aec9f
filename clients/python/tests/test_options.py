"""What the options of keys, and signatures, are on the wire."""

import json
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest
import trustme

from strongroom import Sign, Verify, problems
from strongroom._options import creation, update

from .conftest import Connect
from .scripted import A_KEY, refusal, running


def test_options_stand_where_the_api_has_them() -> None:
    noon = datetime(2030, 1, 2, 12, tzinfo=timezone(timedelta(hours=2)))
    request = creation(
        "a", {"retire_after": timedelta(seconds=1), "max_uses": 0, "activate_at": noon, "export": None}, False
    )
    assert json.loads(request.content) == {
        "name": "a",
        "rotation": {"retire_after": "1000ms"},
        "limits": {"uses": 0},
        "activate_at": "2030-01-02T10:00:00.000Z",
    }


def test_an_update_clears_only_what_it_names() -> None:
    request = update(
        "a", {"clear": ["max_uses", "expires_at"], "max_bytes": 5, "description": None, "revision": 3}, False
    )
    assert json.loads(request.content) == {"limits": {"uses": None, "bytes": 5}, "expires_at": None}
    assert request.headers["If-Match"] == '"3"'


@pytest.mark.parametrize(
    ("options", "error", "said"),
    [
        ({"max_use": 1}, TypeError, "'max_use'"),
        ({"export": "plaintext"}, TypeError, "'export'"),
        ({"clear": "max_uses"}, ValueError, "must be a list"),
        ({"clear": ["expires_at"], "expires_at": datetime.now(UTC)}, ValueError, "both"),
        ({"expires_at": datetime(2030, 1, 1)}, ValueError, "time zone"),
    ],
)
def test_a_wrong_option_is_not_sent(options: Any, error: type[Exception], said: str) -> None:
    with pytest.raises(error, match=said):
        update("a", options, False)


def test_a_refused_destruction_tells_the_last_use() -> None:
    assert problems.WrongState({}).last_used_at is None
    assert problems.WrongState({"last_used_at": "2030-01-02T00:00:00.000Z"}).last_used_at == datetime(
        2030, 1, 2, tzinfo=UTC
    )


def test_an_older_cluster_is_understood(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, (200, A_KEY, {}), (200, {"plaintext": "", "key": "a", "version": 1}, {})) as node:
        client = connect(node.address, cacert=ca)
        key = client.keys.read("a")
        assert (key.export, key.origin, key.usage.uses, key.transitions) == ("none", "generated", 0, [])
        client.decrypt("a", b"b")
        assert node.seen[1].body == {"ciphertext": "Yg==", "aad": ""}


def test_a_signature_of_a_jws_stays_as_it_is_written(authority: trustme.CA, ca: str, connect: Connect) -> None:
    signed = [{"signature": text, "key": "a", "version": 1, "scheme": "ed25519"} for text in ["+/8=", "-_8"]]
    with running(authority, (200, {"results": signed}, {}), (200, {"valid": False, "key": "a"}, {})) as node:
        client = connect(node.address, cacert=ca)
        raw, jws = client.sign_batch("a", [b"m", Sign(b"m", encoding="jws")])
        assert (raw.signature, jws.signature) == (b"\xfb\xff", b"-_8")
        client.verify("a", b"m", signature=raw.signature)
        client.verify("a", b"m", signature=jws.signature, encoding="jws")
        assert [seen.body["signature"] for seen in node.seen[1:]] == ["+/8=", "-_8"]


def test_only_a_valid_signature_is_true(authority: trustme.CA, ca: str, connect: Connect) -> None:
    results = [{"valid": True, "key": "a"}, {"valid": False, "key": "a"}, {"problem": refusal("wrong_state", 409)[1]}]
    with running(authority, (200, {"results": results}, {})) as node:
        checked = connect(node.address, cacert=ca).verify_batch("a", [Verify(b"s", b"m")] * 3)
    assert [bool(result) for result in checked] == [True, False, False]
    assert isinstance(checked[2].problem, problems.WrongState)
