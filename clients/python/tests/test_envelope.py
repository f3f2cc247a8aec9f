"""Envelope encryption and its cache of data keys."""

import base64
import multiprocessing
import os
import time
import uuid
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest
import trustme
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from strongroom import CacheLimits, Client, problems

from .conftest import Connect
from .scripted import Script, Seen, running

HOUR = timedelta(hours=1)


def data_keys(seen: Seen) -> Script:
    """Wraps with the identity function."""
    key = seen.body.get("ciphertext") or base64.b64encode(os.urandom(32)).decode()
    compromised = "accept_compromised" in seen.body
    return 200, {"plaintext": key, "ciphertext": key, "key": "k", "version": 1, "compromised": compromised}, {}


def test_envelopes_have_the_documented_format_and_survive_a_rotation(cluster: Any) -> None:
    key = cluster.keys.create(uuid.uuid4().hex).name
    for plaintext in [b"", os.urandom(3_000_000)]:
        sealed = cluster.envelope(key).encrypt(plaintext, aad=b"a")
        cluster.keys.rotate(key)
        assert cluster.envelope(key).decrypt(memoryview(sealed), aad=bytearray(b"a")) == plaintext
        end = 2 + int.from_bytes(sealed[:2])
        data_key = cluster.decrypt(key, sealed[2:end], aad=b"a").plaintext
        assert AESGCM(data_key).decrypt(sealed[end : end + 12], sealed[end + 12 :], None) == plaintext


def test_rewrapping_changes_only_the_wrapped_key(cluster: Any) -> None:
    key, other = (cluster.keys.create(uuid.uuid4().hex).name for _ in range(2))
    old = cluster.envelope(key).encrypt(b"text", aad=b"a", local_aad=b"row")
    cluster.keys.rotate(key)
    new = cluster.envelope(key).rewrap(old, aad=b"a")
    moved = cluster.envelope(key).rewrap(old, aad=b"a", to_key=other, to_aad=b"b")
    assert old[-32:] == new[-32:] == moved[-32:]
    cluster.keys.disable_version(key, 1)
    assert cluster.envelope(key).decrypt(new, aad=b"a", local_aad=b"row") == b"text"
    assert cluster.envelope(other).decrypt(moved, aad=b"b", local_aad=b"row") == b"text"
    with pytest.raises(problems.WrongState):
        cluster.envelope(key).decrypt(old, aad=b"a", local_aad=b"row")


def test_each_context_has_its_own_cached_key(cluster: Any) -> None:
    key = cluster.keys.create(uuid.uuid4().hex, derivation="context").name
    envelope = cluster.envelope(key, cache=CacheLimits(max_age=HOUR))
    sealed = {tenant: envelope.encrypt(tenant, context=tenant) for tenant in [b"a", b"b"]}
    assert [envelope.decrypt(value, context=tenant) for tenant, value in sealed.items()] == [b"a", b"b"]
    with pytest.raises(problems.CryptographicFailure):
        envelope.decrypt(sealed[b"a"], context=b"b")
    assert envelope.decrypt(envelope.rewrap(sealed[b"a"], context=b"a", to_context=b"b"), context=b"b") == b"a"


def test_every_modification_is_detected_with_a_warm_cache(cluster: Any) -> None:
    envelope = cluster.envelope(cluster.keys.create(uuid.uuid4().hex).name, cache=CacheLimits(max_age=HOUR))
    sealed = envelope.encrypt(b"text")
    assert envelope.decrypt(sealed) == b"text"
    for other in [{"aad": b"x"}, {"local_aad": b"x"}]:
        with pytest.raises(problems.CryptographicFailure):
            envelope.decrypt(sealed, **other)
    for at, byte in enumerate(sealed):
        for damaged in [sealed[:at], sealed[:at] + bytes([byte ^ 1]) + sealed[at + 1 :]]:
            with pytest.raises(problems.CryptographicFailure):
                envelope.decrypt(damaged)


def test_only_a_cached_key_outlives_a_revocation(cluster: Any) -> None:
    key = cluster.keys.create(uuid.uuid4().hex).name
    plain, cached = cluster.envelope(key), cluster.envelope(key, cache=CacheLimits(max_age=HOUR))
    sealed = plain.encrypt(b"text")
    assert plain.decrypt(sealed) == cached.decrypt(sealed)
    cluster.keys.disable(key)
    assert cached.decrypt(sealed) == b"text"
    cached.clear_cache()
    for envelope in (plain, cached):
        with pytest.raises(problems.WrongState):
            envelope.decrypt(sealed)


@pytest.mark.parametrize(
    ("limits", "aads", "fetched"),
    [({}, b"abab", b"ab"), ({"max_uses": 2}, b"aaaaa", b"aaa"), ({"max_entries": 2}, b"abcbca", b"abca")],
)
def test_the_cache_keeps_its_bounds(
    authority: trustme.CA, ca: str, connect: Connect, *, limits: dict[str, int], aads: bytes, fetched: bytes
) -> None:
    with running(authority, data_keys) as node:
        envelope = connect(node.address, cacert=ca).envelope("k", cache=CacheLimits(max_age=HOUR, **limits))
        assert len({envelope.encrypt(b"same", aad=bytes([aad])) for aad in aads}) == len(aads)
        assert b"".join(base64.b64decode(seen.body["aad"]) for seen in node.seen) == fetched


@pytest.mark.parametrize("clock", ["time", "monotonic"])
def test_either_clock_expires_a_key(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch, clock: str
) -> None:
    clocks = SimpleNamespace(time=time.time, monotonic=time.monotonic)
    monkeypatch.setattr("strongroom._key_cache.time", clocks)
    with running(authority, data_keys) as node:
        envelope = connect(node.address, cacert=ca).envelope("k", cache=CacheLimits(max_age=HOUR))
        for now, requests in [(0, 2), (3599, 2), (3600, 4)]:
            setattr(clocks, clock, lambda now=now: now)
            envelope.decrypt(envelope.encrypt(b""))
            assert len(node.seen) == requests


def test_a_compromised_key_is_not_cached(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, data_keys) as node:
        envelope = connect(node.address, cacert=ca).envelope("k", cache=CacheLimits(max_age=HOUR))
        sealed = envelope.encrypt(b"")
        envelope.decrypt(sealed, accept_compromised=True)
        envelope.decrypt(sealed)
        assert len(node.seen) == 3


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_fetches_its_own_key(authority: trustme.CA, ca: str) -> None:
    with running(authority, data_keys) as node, Client(node.address, cacert=ca) as client:
        envelope = client.envelope("k", cache=CacheLimits(max_age=HOUR))
        envelope.encrypt(b"")
        child = multiprocessing.get_context("fork").Process(target=envelope.encrypt, args=[b""])
        child.start()
        child.join()
        envelope.encrypt(b"")
        assert (child.exitcode, [seen.connection for seen in node.seen]) == (0, [0, 1])


@pytest.mark.parametrize("wrong", [{"max_age": 5}, {"max_age": -HOUR}, {"max_uses": 2**32}, {"max_entries": 0}])
def test_unusable_limits_are_rejected(wrong: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError), match=f"{next(iter(wrong))} must be"):
        CacheLimits(**{"max_age": HOUR, **wrong})
