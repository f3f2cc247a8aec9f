"""Envelopes with a real cluster."""

import os
import uuid
from datetime import timedelta
from typing import Any

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from strongroom import CacheLimits, EnvelopeItem, problems
from strongroom._envelope_format import wrapped_key
from strongroom._rewrap_memo import shared_result
from strongroom.models import Ciphertext, Reencrypt

HOUR = timedelta(hours=1)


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


def test_a_page_mixes_keys_and_each_item_fails_alone(cluster: Any) -> None:
    first, second, disabled = (cluster.keys.create(uuid.uuid4().hex) for _ in range(3))
    derived = cluster.keys.create(uuid.uuid4().hex, derivation="context").name
    envelopes = cluster.envelopes(cache=CacheLimits(max_age=HOUR))
    plain = [EnvelopeItem(key.name, b"text", b"aad", b"row") for key in (first, second, disabled)]
    one, two, three, four, missing = envelopes.encrypt_many(
        [*plain, EnvelopeItem(derived, b"text", context=b"tenant"), EnvelopeItem(uuid.uuid4().hex, b"")]
    )
    assert isinstance(missing, problems.NotFound)
    cluster.keys.disable(disabled.name)
    failure = problems.CryptographicFailure
    cases = [
        (EnvelopeItem(first.name, one, b"aad", b"row"), b"text"),
        (EnvelopeItem(f"id:{second.id.upper()}", two, b"aad", b"row"), b"text"),
        (EnvelopeItem(derived, four, context=b"tenant"), b"text"),
        (EnvelopeItem(derived, four, context=b"other"), failure),
        (EnvelopeItem(second.name, one, b"aad", b"row"), failure),
        (EnvelopeItem(f"id:{first.id}", two, b"aad", b"row"), failure),
        (EnvelopeItem(first.name, one, b"aad", b"other"), failure),
        (EnvelopeItem(first.name, one[:40], b"aad", b"row"), failure),
        (EnvelopeItem(derived, four, bytes(9000), context=b"tenant"), problems.InvalidArgument),
        (EnvelopeItem(disabled.name, three, b"aad", b"row"), problems.WrongState),
    ]
    for _ in ("cold", "warm"):
        results = envelopes.decrypt_many(item for item, _ in cases)
        assert [it if isinstance(it, bytes) else type(it) for it in results] == [expected for _, expected in cases]
    for other in (second.name, f"id:{second.id}"):
        with pytest.raises(failure):
            envelopes.decrypt(other, one, aad=b"aad", local_aad=b"row")


def test_a_refused_item_evicts_its_key(cluster: Any) -> None:
    key = cluster.keys.create(uuid.uuid4().hex)
    envelopes = cluster.envelopes(cache=CacheLimits(max_age=HOUR))
    stored = envelopes.encrypt(f"id:{key.id}", b"")
    cluster.keys.disable(key.name)
    envelopes.encrypt(f"id:{key.id}", b"")
    assert isinstance(envelopes.decrypt_many([EnvelopeItem(key.name, stored)])[0], problems.WrongState)
    with pytest.raises(problems.WrongState):
        envelopes.encrypt(f"id:{key.id}", b"")


def test_a_page_that_is_wholly_forbidden_has_its_problems_in_place(cluster: Any) -> None:
    key = cluster.keys.create(uuid.uuid4().hex).name
    page = [EnvelopeItem(key, cluster.envelopes().encrypt(key, b""))] * 2
    envelopes = cluster.with_token(cluster.tokens.create(uuid.uuid4().hex, roles=["officer"]).token).envelopes()
    for results in (envelopes.encrypt_many(page), envelopes.decrypt_many(page), envelopes.rewrap_many(page)):
        assert [isinstance(it, problems.Forbidden | problems.CryptographicFailure) for it in results] == [True, True]


def test_a_name_that_was_taken_again_does_not_open_the_old_envelopes(cluster: Any) -> None:
    old = cluster.keys.create(uuid.uuid4().hex)
    stored = cluster.envelopes().encrypt(old.name, b"text")
    cluster.keys.schedule_destruction(old.name)
    cluster.keys.release_name(old.name)
    cluster.keys.create(old.name)
    cluster.keys.cancel_destruction(f"id:{old.id}")
    cluster.keys.enable(f"id:{old.id}")
    by_name, by_id = cluster.envelopes().decrypt_many(EnvelopeItem(key, stored) for key in (old.name, f"id:{old.id}"))
    assert (type(by_name), by_id) == (problems.CryptographicFailure, b"text")


def test_rewrapping_keeps_shared_keys_shared(cluster: Any) -> None:
    key, other = (cluster.keys.create(uuid.uuid4().hex).name for _ in range(2))
    rows = cluster.envelopes().encrypt_many([EnvelopeItem(key, b"text", b"aad")] * 4)
    seen = {wrapped_key(rows[0])}
    for _ in range(2):
        cluster.keys.rotate(key)
        new = [cluster.envelope(key).rewrap(row, aad=b"aad") for row in rows[:2]]
        new += cluster.envelopes().rewrap_many(EnvelopeItem(key, row, b"aad") for row in rows[2:])
        [wrapped] = set(map(wrapped_key, new))
        assert wrapped not in seen
        seen.add(wrapped)
        assert cluster.envelopes().rewrap_many(EnvelopeItem(key, row, b"aad") for row in new) == new
    targets = [(None, b"new"), (other, b"aad"), (other, b"new")]
    moved = cluster.envelopes().rewrap_many(
        EnvelopeItem(key, new[0], b"aad", to_key=to_key, to_aad=to_aad) for to_key, to_aad in targets
    )
    page = [EnvelopeItem(to_key or key, row, aad) for (to_key, aad), row in zip(targets, moved, strict=True)]
    assert cluster.envelopes().decrypt_many(page) == [b"text"] * 3
    cluster.keys.disable_version(key, 1)
    with pytest.raises(problems.WrongState):
        cluster.envelopes().rewrap(key, rows[0], aad=b"aad")
    results = cluster.envelopes().rewrap_many(EnvelopeItem(key, row, b"aad") for row in (rows[0], b"", new[0]))
    assert list(map(type, results)) == [problems.WrongState, problems.CryptographicFailure, bytes]


def test_a_restored_cluster_gets_no_earlier_rewrap_of_the_same_version() -> None:
    request = Reencrypt(b"\1" * 94)
    results = [b"\1\1" + bytes(20) + bytes([number]) * 72 for number in range(3)]
    responses = [
        Ciphertext(result, "a", 0, cluster=cluster)
        for result, cluster in zip(results, ["old", "old", "restored"], strict=True)
    ]
    stored = [shared_result(["kms"], request, response) for response in responses]
    assert stored == [results[0], results[0], results[2]]
