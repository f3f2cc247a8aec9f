"""The cache of data keys: its bounds, separation, shared requests, renewal and eviction."""

import asyncio
import io
import os
import pickle
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from types import NoneType, SimpleNamespace
from typing import Any

import anyio
import pytest
import trustme

from strongroom import AsyncClient, CacheLimits, Client, EnvelopeItem, problems
from strongroom._envelope_format import seal, wrapped_key

from .conftest import Connect
from .key_service import DISABLED, KeyService, key_id, serving, wait_until
from .scripted import Script, Seen, refusal

HOUR = timedelta(hours=1)
LIMITS = CacheLimits(max_age=HOUR)


@pytest.fixture
def service(authority: trustme.CA) -> Iterator[KeyService]:
    with serving(authority) as running:
        yield running


@pytest.fixture
def client(service: KeyService, connect: Connect, ca: str) -> Any:
    return connect(service.node.address, cacert=ca, token="secret-token")


@pytest.fixture
def blocking(service: KeyService, ca: str) -> Iterator[Client]:
    with Client(service.node.address, cacert=ca, token="secret-token") as client:
        yield client


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """The seconds that the cache's two clocks show."""
    now = SimpleNamespace(monotonic=0, time=0)
    clocks = SimpleNamespace(monotonic=lambda: now.monotonic, time=lambda: now.time)
    monkeypatch.setattr("strongroom._key_cache.time", clocks)
    return now


@pytest.mark.parametrize(
    ("limits", "keys", "fetched"),
    [({}, "abab", "ab"), ({"max_uses": 2}, "aaaaa", "aaa"), ({"max_entries": 2}, "abcbca", "abca")],
)
def test_the_cache_keeps_its_bounds_over_all_keys(
    service: KeyService, client: Any, limits: dict[str, int], keys: str, fetched: str
) -> None:
    envelopes = client.envelopes(cache=CacheLimits(max_age=HOUR, **limits))
    assert len({envelopes.encrypt(key, b"same") for key in keys}) == len(keys)
    assert "".join(seen.path.split("/")[-2] for seen in service.node.seen) == fetched


@pytest.mark.parametrize("wrong", [{"max_age": 5}, {"max_age": -HOUR}, {"max_uses": 2**32}, {"max_entries": 0}])
def test_unusable_limits_are_rejected(wrong: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError), match=f"{next(iter(wrong))} must be"):
        CacheLimits(**{"max_age": HOUR, **wrong})


def test_without_a_cache_only_the_items_of_one_call_share_keys(service: KeyService, client: Any) -> None:
    envelopes = client.envelopes()
    for requests in [3, 6]:
        stored = envelopes.encrypt_many(EnvelopeItem(key, b"text") for key in "abab")
        assert envelopes.decrypt_many(map(EnvelopeItem, "abab", stored, strict=True)) == [b"text"] * 4
        assert (service.requests, len(service.node.seen[-1].body["batch"])) == (requests, 2)


def test_entries_are_separated(service: KeyService, blocking: Client) -> None:
    envelopes = blocking.envelopes(cache=LIMITS)
    stored = envelopes.encrypt("a", b"")
    calls: list[Callable[[], object]] = [
        lambda: envelopes.decrypt("a", stored),
        lambda: envelopes.decrypt("a", stored, aad=b"x"),
        lambda: envelopes.decrypt("a", stored, context=b"x"),
        lambda: envelopes.encrypt("a", b"", aad=bytearray(b"x")),  # type: ignore[arg-type]
        lambda: envelopes.encrypt("a", b"", context=b"x"),
        lambda: envelopes.with_client(blocking.in_namespace("other")).decrypt("a", stored),
        lambda: envelopes.with_client(blocking.with_token("other")).decrypt("a", stored),
    ]
    for requests, call in enumerate(calls, 2):
        call()
        call()
        assert service.requests == requests
    view = blocking.with_deadline(9).with_request_id_prefix("ticket").in_namespace("default")
    envelopes.with_client(view).decrypt("a", stored)
    assert service.requests == len(calls) + 1


@pytest.mark.parametrize("kind", ["token", "login", "certificate"])
def test_a_changed_credential_file_does_not_get_the_old_keys(
    service: KeyService, authority: trustme.CA, ca: str, tmp_path: Path, kind: str
) -> None:
    file = tmp_path / "credential"

    def write(name: str) -> None:
        pem = authority.issue_cert(name).private_key_and_cert_chain_pem.bytes()
        file.write_bytes(pem if kind == "certificate" else name.encode())

    write("first")
    options: dict[str, Any] = {"token": {"token_file": file}, "login": {}, "certificate": {"client_cert": file}}[kind]
    with Client(service.node.address, cacert=ca, **options) as base:
        envelopes = (base.with_login("machine", secret_file=file) if kind == "login" else base).envelopes(cache=LIMITS)
        first = {wrapped_key(envelopes.encrypt("a", b"")) for _ in range(2)}
        write("another")
        assert len(first) == 1
        assert wrapped_key(envelopes.encrypt("a", b"")) not in first


@pytest.mark.parametrize("name", ["time", "monotonic"])
def test_either_clock_expires_a_key(service: KeyService, client: Any, clock: SimpleNamespace, name: str) -> None:
    envelope = client.envelope("a", cache=LIMITS)
    for now, requests in [(0, 2), (2000, 2), (3600, 4)]:
        setattr(clock, name, now)
        envelope.decrypt(envelope.encrypt(b""))
        assert service.requests == requests


def test_age_counts_from_the_request(service: KeyService, client: Any, clock: SimpleNamespace) -> None:
    envelopes = client.envelopes(cache=LIMITS)
    service.on_request = lambda: setattr(clock, "time", 3000)
    envelopes.encrypt("a", b"")
    clock.time = 3600
    envelopes.encrypt("a", b"")
    assert service.requests == 2


def test_a_response_slower_than_max_age_serves_one_call(service: KeyService, client: Any) -> None:
    envelopes = client.envelopes(cache=CacheLimits(max_age=timedelta(microseconds=1)))
    for requests in [1, 2]:
        assert len(set(envelopes.encrypt_many([EnvelopeItem("a", b"")] * 3))) == 3
        assert service.requests == requests


def test_a_key_expires_in_the_middle_of_a_batch(
    blocking: Client, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    def slow_seal(*arguments: Any) -> bytes:
        clock.time += 1800
        return seal(*arguments)

    monkeypatch.setattr("strongroom._sync.envelopes.seal", slow_seal)
    stored: list[Any] = blocking.envelopes(cache=LIMITS).encrypt_many([EnvelopeItem("a", b"")] * 5)
    assert list(Counter(map(wrapped_key, stored)).values()) == [2, 2, 1]


def test_max_uses_is_exact_across_threads_and_batches(service: KeyService, blocking: Client) -> None:
    envelopes = blocking.envelopes(cache=CacheLimits(max_age=HOUR, max_uses=50))

    def work(size: int) -> list[Any]:
        return [envelopes.encrypt("a", b""), *envelopes.encrypt_many([EnvelopeItem("a", b"")] * size)]

    with ThreadPoolExecutor(8) as pool:
        stored = [envelope for part in pool.map(work, [0, 3, 14, 79] * 5) for envelope in part]
    assert list(Counter(map(wrapped_key, stored)).values()) == [50] * 10
    assert service.requests == 10


def test_threads_share_one_request(service: KeyService, blocking: Client) -> None:
    stored = blocking.envelopes().encrypt("a", b"text")
    envelopes, start = blocking.envelopes(cache=LIMITS), threading.Barrier(20)

    def work(number: int) -> object:
        start.wait()
        return envelopes.decrypt("a", stored) if number % 2 else envelopes.decrypt_many([EnvelopeItem("a", stored)])[0]

    with ThreadPoolExecutor(20) as pool:
        assert set(pool.map(work, range(20))) == {b"text"}
    assert service.requests == 2


def test_tasks_share_one_request_and_its_refusal(service: KeyService, ca: str) -> None:
    async def main() -> None:
        async with AsyncClient(service.node.address, cacert=ca) as client:
            envelopes = client.envelopes(cache=LIMITS)
            service.refused["b"] = DISABLED
            calls = [envelopes.encrypt(key, b"") for key in "a" * 1000 + "b" * 10]
            results = await asyncio.gather(*calls, return_exceptions=True)
            assert Counter(map(type, results)) == {bytes: 1000, problems.WrongState: 10}

    asyncio.run(main())
    assert service.requests == 2


@pytest.mark.parametrize("end", ["cancelled", "deadline"])
def test_each_waiting_call_keeps_its_own_fate(service: KeyService, ca: str, end: str) -> None:
    async def main() -> None:
        async with AsyncClient(service.node.address, cacert=ca) as client:
            patient = client.envelopes(cache=LIMITS)
            hasty = patient.with_client(client.with_deadline(0.05))
            service.responds.clear()
            first = asyncio.create_task((patient if end == "cancelled" else hasty).encrypt("a", b""))
            others = asyncio.gather(*(patient.encrypt("a", b"") for _ in range(5)))
            await asyncio.sleep(0)
            with pytest.raises(problems.Unreachable):
                await hasty.encrypt("a", b"")
            if end == "cancelled":
                first.cancel()
            with pytest.raises((asyncio.CancelledError, problems.Unreachable)):
                await first
            service.responds.set()
            assert len(set(map(wrapped_key, await others))) == 1

    asyncio.run(main())
    assert service.requests <= 2


def test_a_waiting_call_does_not_use_a_key_that_arrives_too_late(
    service: KeyService, ca: str, clock: SimpleNamespace
) -> None:
    async def main() -> list[bytes]:
        async with AsyncClient(service.node.address, cacert=ca) as client:
            envelopes = client.envelopes(cache=LIMITS)
            return await asyncio.gather(*(envelopes.encrypt("a", b"") for _ in range(5)))

    service.on_request = lambda: setattr(clock, "time", 3600)
    assert list(Counter(map(wrapped_key, asyncio.run(main()))).values()) == [1, 4]


def test_a_page_is_renewed_in_the_background(service: KeyService, client: Any, clock: SimpleNamespace) -> None:
    envelopes = client.envelopes(cache=LIMITS)
    page = [EnvelopeItem(key, envelopes.encrypt(key, b"")) for key in "ab"]
    envelopes.decrypt_many(page)
    service.responds.clear()
    clock.monotonic = 3000
    for _ in range(3):
        assert envelopes.decrypt_many(page) == [b"", b""]
    wait_until(lambda: service.requests == 4)
    service.responds.set()
    clock.monotonic = 4000
    assert envelopes.decrypt_many(page) == [b"", b""]
    assert (service.requests, len(service.node.seen[-1].body["batch"])) == (4, 2)


@pytest.mark.parametrize(("response", "is_kept"), [(DISABLED, False), (refusal("internal", 500), True)])
def test_a_failed_renewal_is_not_repeated_and_extends_nothing(
    service: KeyService, blocking: Client, clock: SimpleNamespace, response: Script, is_kept: bool
) -> None:
    envelopes = blocking.envelopes(cache=LIMITS)
    envelopes.encrypt("a", b"")
    service.refused["a"] = response
    clock.monotonic = 3000
    envelopes.encrypt("a", b"")
    wait_until(lambda: all(thread.name != "strongroom-envelopes" for thread in threading.enumerate()))
    if is_kept:
        envelopes.encrypt("a", b"")
        clock.monotonic = 3600
    assert service.requests == 2
    with pytest.raises(problems.Problem):
        envelopes.encrypt("a", b"")


REFUSED_CALLS: dict[str, Callable[[Client, Any, bytes], object]] = {
    "by name": lambda client, envelopes, stored: envelopes.encrypt("a", b"", aad=b"new"),
    "by id": lambda client, envelopes, stored: envelopes.encrypt(key_id("a"), b"", aad=b"new"),
    "item": lambda client, envelopes, stored: envelopes.decrypt_many([EnvelopeItem("a", stored, aad=b"new")])[0],
    "rewrap": lambda client, envelopes, stored: envelopes.rewrap("a", stored),
    "writer": lambda client, envelopes, stored: envelopes.writer("a", io.BytesIO()),
    "direct": lambda client, envelopes, stored: client.encrypt("a", b""),
    "direct item": lambda client, envelopes, stored: client.decrypt_any_batch([wrapped_key(stored)])[0],
    "any key": lambda client, envelopes, stored: client.decrypt_any(wrapped_key(stored)),
    "sealed": lambda client, envelopes, stored: client.data_key_sealed("a", recipient=bytes(32)),
    "api": lambda client, envelopes, stored: client.api.encrypt("a", {"plaintext": ""}),
    "call": lambda client, envelopes, stored: client.call("POST", "/v1/namespaces/default/keys/a/encrypt", {"a": 1}),
}


@pytest.mark.parametrize("call", REFUSED_CALLS)
def test_a_refusal_evicts_all_entries_of_its_key(service: KeyService, client: Any, call: str) -> None:
    envelopes = client.envelopes(cache=LIMITS)
    keys = ["a", key_id("a"), "b"]
    page = [EnvelopeItem(key, envelopes.encrypt(key, b"")) for key in keys]
    envelopes.decrypt_many(page)
    service.refused["a"] = DISABLED
    try:
        outcome = REFUSED_CALLS[call](client, envelopes, page[0].data)
    except problems.WrongState as error:
        outcome = error
    assert isinstance(outcome, problems.WrongState)
    # Only the cache can serve this key now.
    service.refused["b"] = DISABLED
    for results in (envelopes.decrypt_many(page), envelopes.encrypt_many(page)):
        assert list(map(type, results)) == [problems.WrongState, problems.WrongState, bytes]


@pytest.mark.parametrize(
    ("response", "is_kept"),
    [
        (refusal("unauthenticated", 401), False),
        (refusal("rate_limited", 429, WWW_Authenticate="Bearer"), False),
        (refusal("frozen", 403), False),
        (refusal("rate_limited", 429, Retry_After="99"), True),
        (refusal("internal", 500), True),
    ],
)
def test_a_rejected_credential_or_namespace_evicts_but_overload_does_not(
    service: KeyService, blocking: Client, response: Script, is_kept: bool
) -> None:
    envelopes = blocking.envelopes(cache=LIMITS)
    before = wrapped_key(envelopes.encrypt("a", b""))
    refused = "a" if is_kept else "b"
    service.refused[refused] = response
    with pytest.raises(problems.Problem):
        envelopes.encrypt(refused, b"", aad=b"new")
    assert (wrapped_key(envelopes.encrypt("a", b"")) == before) == is_kept


@pytest.mark.parametrize("cause", ["refusal", "clear", "clear one"])
def test_a_response_in_flight_does_not_undo_an_eviction(service: KeyService, blocking: Client, cause: str) -> None:
    envelopes, has_answered = blocking.envelopes(cache=LIMITS), threading.Event()
    service.responds.clear()
    service.on_request = has_answered.set
    with ThreadPoolExecutor(1) as pool:
        in_flight = pool.submit(envelopes.encrypt, key_id("a"), b"")
        wait_until(has_answered.is_set)
        service.refused["a"] = DISABLED
        if cause == "refusal":
            assert isinstance(envelopes.encrypt_many([EnvelopeItem("a", b"")])[0], problems.WrongState)
        else:
            envelopes.clear_cache(None if cause == "clear" else "a")
        service.responds.set()
        assert isinstance(in_flight.exception(), problems.WrongState if cause == "refusal" else NoneType)
    with pytest.raises(problems.WrongState):
        envelopes.encrypt(key_id("a"), b"")


@pytest.mark.parametrize(
    ("code", "status", "decrypts"),
    [("cryptographic_failure", 422, False), ("invalid_argument", 422, True), ("malformed", 400, True)],
)
def test_a_bad_request_does_not_evict_the_keys_for_encryption(
    service: KeyService, client: Any, code: str, status: int, decrypts: bool
) -> None:
    envelopes = client.envelopes(cache=LIMITS)
    stored = envelopes.encrypt("a", b"")
    envelopes.decrypt("a", stored)
    service.refused["a"] = refusal(code, status)
    assert envelopes.decrypt_many([EnvelopeItem("a", stored, aad=b"other")])[0].code == code
    assert wrapped_key(envelopes.encrypt("a", b"")) == wrapped_key(stored)
    assert (envelopes.decrypt_many([EnvelopeItem("a", stored)]) == [b""]) == decrypts


def test_a_page_with_a_damaged_row_takes_one_request(service: KeyService, client: Any) -> None:
    envelopes = client.envelopes(cache=LIMITS)
    stored = envelopes.encrypt("a", b"")
    service.refused["x"] = refusal("cryptographic_failure", 422)
    page = [EnvelopeItem("a", stored), EnvelopeItem("a", stored[:56] + b"x" + stored[57:])]
    assert list(map(type, envelopes.decrypt_many(page))) == [bytes, problems.CryptographicFailure]
    assert service.requests == 2


@pytest.mark.parametrize("failure", [refusal("internal", 500), refusal("not_backed_up", 503)])
def test_a_server_error_for_one_key_fails_only_its_items(
    service: KeyService, client: Any, failure: Script, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A 503 is otherwise repeated until the deadline.
    monkeypatch.setattr("strongroom._search.wait", lambda *_: HOUR.total_seconds())
    envelopes = client.envelopes(cache=LIMITS)
    page = [EnvelopeItem(key, envelopes.encrypt(key, b""), aad=b"new") for key in "ab"]
    service.node.script = [lambda seen: failure if "/b/" in seen.path else service(seen)]
    for good, bad in (envelopes.encrypt_many(page), envelopes.rewrap_many(page)):
        assert (type(good), bad.code) == (bytes, failure[1]["code"])
    assert wrapped_key(envelopes.encrypt("b", b"")) == wrapped_key(page[1].data)


def test_steady_refusals_make_a_call_ask_again_only_once(service: KeyService, client: Any) -> None:
    def refuse_another_call(seen: Seen) -> Script:
        if seen.path.endswith("/encrypt"):
            return refusal("forbidden", 403)
        with suppress(problems.Forbidden):
            client.encrypt("a", b"")
        return service(seen)

    service.node.script = [refuse_another_call]
    client.envelopes(cache=LIMITS).encrypt("a", b"")
    assert [seen.path.split("/")[-1] for seen in service.node.seen] == ["data-key", "encrypt"] * 2


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_a_loop_of_hits_lets_the_renewal_run(
    service: KeyService, ca: str, clock: SimpleNamespace, backend: str
) -> None:
    async def main() -> None:
        async with AsyncClient(service.node.address, cacert=ca) as client:
            envelopes = client.envelopes(cache=CacheLimits(max_age=HOUR, max_uses=1_000_000))
            old = wrapped_key(await envelopes.encrypt("a", b""))
            clock.monotonic = 3000
            for _ in range(900_000):
                if wrapped_key(await envelopes.encrypt("a", b"")) != old:
                    break

    anyio.run(main, backend=backend)
    assert service.requests == 2


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_a_request_outlives_its_cancelled_caller(service: KeyService, ca: str, backend: str) -> None:
    async def main() -> None:
        async with AsyncClient(service.node.address, cacert=ca) as client:
            envelopes = client.envelopes(cache=LIMITS)
            service.responds.clear()
            async with anyio.create_task_group() as group:
                group.start_soon(envelopes.encrypt, "a", b"")
                await anyio.to_thread.run_sync(wait_until, lambda: service.requests)
                group.cancel_scope.cancel()
            service.responds.set()
            await envelopes.encrypt("a", b"")

    anyio.run(main, backend=backend)
    assert service.requests == 1


def test_few_requests_outlive_their_cancelled_callers(service: KeyService, ca: str) -> None:
    async def main() -> int:
        async with AsyncClient(service.node.address, cacert=ca) as client:
            envelopes = client.envelopes(cache=LIMITS)
            service.responds.clear()
            calls = [asyncio.create_task(envelopes.encrypt("a", b"", aad=b"%d" % number)) for number in range(40)]
            await asyncio.sleep(0)
            for call in calls:
                call.cancel()
            await asyncio.wait(calls)
            others = asyncio.all_tasks() - {asyncio.current_task()}
            service.responds.set()
            await asyncio.wait(others)
            return len(others)

    assert asyncio.run(main()) == 32


def test_errors_say_what_to_do(service: KeyService, client: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(problems.CryptographicFailure, match=r"an encrypted file.*`reader`"):
        client.envelopes().decrypt("a", b"SRSTREAM" + bytes(30_000))
    service.node.script = [refusal("unauthenticated", 401)]
    with pytest.raises(problems.Unauthenticated, match="machine secrets expire"):
        client.with_login("machine", secret="old").encrypt("a", b"")
    monkeypatch.setitem(sys.modules, "cryptography.hazmat.primitives.ciphers", None)
    with pytest.raises(problems.ConfigurationError, match="extra `sealed`"):
        client.envelopes()


def test_a_compromised_key_is_not_cached(service: KeyService, client: Any) -> None:
    envelope = client.envelope("a", cache=LIMITS)
    stored = envelope.encrypt(b"")
    for requests, accept in enumerate([False, True, True, False], 2):
        envelope.decrypt(stored, accept_compromised=accept)
        assert service.requests == requests


def test_many_keys_are_requested_concurrently(service: KeyService, client: Any) -> None:
    both = threading.Barrier(2, timeout=20)
    service.on_request = both.wait
    stored = client.envelopes().encrypt_many(EnvelopeItem(key, b"") for key in "ab")
    assert client.envelopes().rewrap_many(map(EnvelopeItem, "ab", stored, strict=True)) == stored


def test_an_error_that_concerns_all_keys_ends_the_call(service: KeyService, client: Any) -> None:
    keys = [f"key-{number}" for number in range(100)]
    service.refused = dict.fromkeys(keys[1:], refusal("unauthenticated", 401))
    with pytest.raises(problems.Unauthenticated):
        client.envelopes().encrypt_many(EnvelopeItem(key, b"") for key in keys)
    assert service.requests <= 17


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_starts_empty(blocking: Client) -> None:
    envelopes = blocking.envelopes(cache=LIMITS)
    stored = envelopes.encrypt("a", b"")
    with envelopes._keys.cache._lock:
        if (child := os.fork()) == 0:
            is_new = False
            try:
                is_new = wrapped_key(envelopes.encrypt("a", b"")) != wrapped_key(stored)
            finally:
                os._exit(0 if is_new else 1)
    assert os.waitpid(child, 0)[1] == 0
    assert wrapped_key(envelopes.encrypt("a", b"")) == wrapped_key(stored)


def test_arguments_are_checked_and_copied_and_secrets_are_hidden(blocking: Client) -> None:
    envelopes: Any = blocking.envelopes(cache=LIMITS)
    stored = envelopes.encrypt("a", b"")
    envelopes.decrypt("a", stored)
    for name, wrong in {"aad": "text", "local_aad": None, "context": "text"}.items():
        for call in (envelopes.encrypt, envelopes.decrypt):
            with pytest.raises(TypeError, match=f"{name} must be bytes"):
                call("a", stored, **{name: wrong})
    with pytest.raises(TypeError, match="item 0 must be an EnvelopeItem"):
        envelopes.encrypt_many([b"text"])
    buffer: Any = bytearray(b"4111")
    item = EnvelopeItem("a", buffer, buffer, buffer, context=buffer)
    buffer.clear()
    assert item == EnvelopeItem("a", b"4111", b"4111", b"4111", context=b"4111")
    assert "4111" not in repr(EnvelopeItem("a", b"4111", local_aad=b"4111"))
    assert "secret-token" not in repr(envelopes._keys.cache._ready)
    with pytest.raises(TypeError, match="pickle"):
        pickle.dumps(envelopes)
