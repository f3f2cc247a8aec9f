"""Values on their way to JSON and back."""

import copy
import json
import pickle
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from strongroom import Decrypt, Encrypt, Problem, Reencrypt, problems
from strongroom._encoding import decode, encode
from strongroom.models import Ciphertext, CreatedToken, DataKey, Key, NodeRecovery, Plaintext, Rotation

from .scripted import A_KEY


def test_bytes_and_durations_are_text() -> None:
    assert json.loads(encode(Encrypt(b"\x00\xff", b""))) == {"plaintext": "AP8=", "aad": ""}
    assert json.loads(encode(Reencrypt(b"a", to_aad=b""))) == {"ciphertext": "YQ==", "aad": "", "to_aad": ""}
    assert json.loads(encode({"after": timedelta(days=1), "label": None})) == {"after": "86400000ms", "label": None}


@pytest.mark.parametrize(
    ("kind", "given", "says"),
    [
        (Encrypt, {"plaintext": "text"}, "plaintext must be bytes, not str"),
        (Encrypt, {"plaintext": b"", "aad": None}, "aad must be bytes, not NoneType"),
        (
            Decrypt,
            {"ciphertext": Ciphertext(b"", "a", 1)},
            "ciphertext must be bytes, not Ciphertext: pass its `ciphertext`",
        ),
        (Reencrypt, {"ciphertext": b"", "to_aad": "text"}, "to_aad must be bytes, not str"),
    ],
)
def test_what_is_not_bytes_is_refused_at_once(kind: Any, given: dict[str, Any], says: str) -> None:
    with pytest.raises(TypeError, match=f"^{says}$"):
        kind(**given)
    assert kind(bytearray(b"a")) == kind(b"a")


def test_a_key_is_read_with_its_types() -> None:
    key = decode(Key, A_KEY)
    assert key.created_at == datetime(2026, 7, 1, 2, 3, 4, 567000, tzinfo=UTC)
    assert key.rotation == Rotation(timedelta(days=90), datetime(2026, 9, 29, 2, 3, 4, 567000, tzinfo=UTC))
    assert (key.destroy_at, key.revision) == (None, 7)
    # A newer cluster may have more states.
    assert str(decode(Key, {**A_KEY, "state": "suspended"}).state) == "suspended"


def test_what_may_be_absent_has_its_default() -> None:
    assert decode(NodeRecovery, {"path": "whole"}) == NodeRecovery("whole", None, [])


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("24h", timedelta(days=1)),
        ("1h30m", timedelta(minutes=90)),
        ("1500ms", timedelta(seconds=1.5)),
        ("2w", timedelta(14)),
    ],
)
def test_durations(text: str, expected: timedelta) -> None:
    rotation = {"period": text, "next_at": "2026-09-29T02:03:04Z"}
    assert decode(Rotation, rotation).period == expected


@pytest.mark.parametrize(
    ("change", "place"),
    [
        ({"revision": "7"}, "Key.revision is not of type int"),
        ({"revision": True}, "Key.revision is not of type int"),
        ({"labels": {"a": 1}}, "Key.labels.a is not of type str"),
        ({"created_at": "now"}, "Key.created_at is not of type datetime"),
        ({"rotation": {"period": "1y", "next_at": ""}}, "Key.rotation.period is not of type timedelta"),
    ],
)
def test_what_does_not_follow_the_api_is_refused_by_place(change: dict[str, Any], place: str) -> None:
    with pytest.raises(problems.UnexpectedAnswer, match=place):
        decode(Key, {**A_KEY, **change})
    with pytest.raises(problems.UnexpectedAnswer, match=r"Key\.name is missing"):
        decode(Key, {})


def test_no_repr_shows_a_secret() -> None:
    for value in [
        Encrypt(b"secret"),
        Plaintext(b"secret", "a", 1),
        DataKey(b"", "a", 1, b"secret"),
        CreatedToken("t1", "secret"),
    ]:
        assert "secret" not in repr(value)


def test_problems_are_told_apart_and_travel() -> None:
    document = {"code": "wrong_state", "status": 409, "title": "t", "detail": "the key is disabled", "request_id": "r1"}
    problem = Problem.of(document)
    assert type(problem) is problems.WrongState
    assert str(problem) == "wrong_state: the key is disabled (request r1)"
    problem.idempotency_key = "k"
    for other in [pickle.loads(pickle.dumps(problem)), copy.copy(problem)]:
        assert (type(other), other.idempotency_key, str(other)) == (problems.WrongState, "k", str(problem))
    # A newer cluster may have more codes.
    newer = Problem.of({"code": "sealed_off", "status": 403, "title": "It is sealed off"})
    assert (type(newer), newer.code) == (Problem, "sealed_off")
    unreachable = pickle.loads(pickle.dumps(problems.Unreachable(["n1: refused"], maybe_done=True)))
    assert (unreachable.tried, unreachable.is_definite) == (["n1: refused"], False)
