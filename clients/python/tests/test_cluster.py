"""The clients against a cluster of real nodes, started by `strongroom dev`."""

import ast
import asyncio
import inspect
import re
import runpy
import time
import uuid
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from strongroom import Client, Decrypt, Encrypt, Problem, Reencrypt, StrongroomError, problems

EXAMPLES = sorted((Path(__file__).parent.parent / "examples").glob("*.py"))


@pytest.fixture
def name(cluster: Any) -> str:
    """A new key."""
    name = f"key-{uuid.uuid4().hex}"
    cluster.keys.create(name)
    return name


def test_uses_and_refusals_have_receipts(cluster: Any, name: str) -> None:
    made = cluster.encrypt(name, b"x")
    opened = cluster.decrypt_any(made.ciphertext)
    good, bad = cluster.decrypt_batch(name, [made.ciphertext, Decrypt(made.ciphertext, b"other")])
    data_key = cluster.data_key(name)
    sealed = cluster.data_key_sealed(name, recipient=X25519PrivateKey.generate().public_key().public_bytes_raw())
    with pytest.raises(problems.CryptographicFailure) as raised:
        cluster.decrypt(name, made.ciphertext, aad=b"other")
    assert made.receipt < opened.receipt < good.receipt < data_key.receipt < sealed.receipt < raised.value.receipt
    assert isinstance(bad, Problem)
    assert bad.receipt == good.receipt


def test_the_life_of_a_key(cluster: Any) -> None:
    name = f"life-{uuid.uuid4().hex}"
    made = cluster.keys.create(
        name,
        algorithm="chacha20-poly1305",
        description="of orders",
        labels={"team": name[:20], "old": "1"},
        rotation_period=timedelta(days=90),
        deletion_protection=True,
    )
    assert (made.state, made.primary_version, made.labels["old"]) == ("enabled", 1, "1")
    assert made.rotation.next_at - datetime.now(UTC) > timedelta(days=89)
    assert cluster.keys.read(name) == made
    assert [key.name for key in cluster.keys.list(label=("team", name[:20]))] == [name]
    with pytest.raises(problems.AlreadyExists):
        cluster.keys.create(name)
    with pytest.raises(problems.WrongState):
        cluster.keys.schedule_destruction(name)

    changed = cluster.keys.update(
        name, labels={"old": None}, stop_rotation=True, deletion_protection=False, revision=made.revision
    )
    assert (changed.labels, changed.rotation) == ({"team": name[:20]}, None)
    with pytest.raises(problems.RevisionMismatch):
        cluster.keys.update(name, description="", revision=made.revision)

    assert cluster.keys.rotate(name).primary_version == 2
    assert cluster.keys.disable_version(name, 1).state == "disabled"
    assert [version.state for version in cluster.keys.versions(name)] == ["disabled", "enabled"]
    assert cluster.keys.enable_version(name, 1).state == "enabled"
    assert cluster.keys.disable(name).state == "disabled"
    with pytest.raises(problems.WrongState):
        cluster.encrypt(name, b"x")
    assert cluster.keys.enable(name).state == "enabled"
    scheduled = cluster.keys.schedule_version_destruction(name, 1, after=timedelta(days=30))
    assert scheduled.destroy_at - datetime.now(UTC) > timedelta(days=29)
    assert cluster.keys.cancel_version_destruction(name, 1).destroy_at is None
    assert cluster.keys.schedule_destruction(name, after=timedelta(days=30)).state == "destruction_scheduled"
    assert cluster.keys.cancel_destruction(name).destroy_at is None


def test_a_key_may_stay_in_the_hsm(cluster: Any) -> None:
    name = f"hsm-{uuid.uuid4().hex}"
    assert cluster.keys.create(name, protection="hsm").protection == "hsm"
    assert cluster.keys.read(name).protection == "hsm"
    assert cluster.decrypt(name, cluster.encrypt(name, b"x").ciphertext).plaintext == b"x"


def test_bytes_in_and_bytes_out(cluster: Any, name: str) -> None:
    every_byte = bytes(range(256))
    sealed = cluster.encrypt(name, every_byte, aad=b"order 17")
    assert (sealed.key, sealed.version) == (name, 1)
    assert cluster.decrypt(name, sealed.ciphertext, aad=b"order 17").plaintext == every_byte
    assert cluster.decrypt_any(sealed.ciphertext, aad=b"order 17").key == name
    for wrong in [{"aad": b"order 18"}, {}]:
        with pytest.raises(problems.CryptographicFailure):
            cluster.decrypt(name, sealed.ciphertext, **wrong)

    cluster.keys.rotate(name)
    again = cluster.reencrypt(name, sealed.ciphertext, aad=b"order 17", to_aad=b"order 18")
    assert again.version == 2
    assert cluster.decrypt(name, again.ciphertext, aad=b"order 18").plaintext == every_byte

    data_key = cluster.data_key(name, bits=512, aad=b"file")
    assert len(data_key.plaintext) == 64
    assert cluster.decrypt(name, data_key.ciphertext, aad=b"file").plaintext == data_key.plaintext
    assert cluster.data_key(name, wrapped_only=True).plaintext is None
    assert len(cluster.random(65_536)) == 65_536


def test_only_the_recipient_reads_a_sealed_answer(cluster: Any, name: str) -> None:
    private = X25519PrivateKey.generate()
    recipient = private.public_key().public_bytes_raw()
    sealed = cluster.decrypt_sealed(
        name, cluster.encrypt(name, b"x", aad=b"1").ciphertext, recipient=recipient, aad=b"1"
    )
    assert (sealed.key, sealed.version, sealed.open(private)) == (name, 1, b"x")
    data_key = cluster.data_key_sealed(name, recipient=recipient, aad=b"2")
    assert data_key.open(private) == cluster.decrypt(name, data_key.ciphertext, aad=b"2").plaintext
    assert len(cluster.random_sealed(40, recipient=recipient).open(private)) == 40
    with pytest.raises(problems.InvalidArgument, match="32 bytes"):
        cluster.random_sealed(1, recipient=b"short")


def test_a_dry_run_says_what_would_be_refused(cluster: Any, name: str) -> None:
    before = cluster.keys.read(name)
    keys, soon = cluster.keys, timedelta(days=30)
    assert keys.create(f"{name}-2", dry_run=True) is None
    for change in [keys.rotate, keys.disable, keys.schedule_destruction]:
        assert change(name, dry_run=True, revision=before.revision) is None
    assert keys.schedule_version_destruction(name, 1, after=soon, dry_run=True) is None
    assert cluster.tokens.create("dry", dry_run=True) is None
    assert cluster.call("POST", f"/v1/keys/{name}/data-key", {"bits": 256}, query={"dry_run": "true"}) == {
        "dry_run": True
    }
    refusals: list[tuple[type[Problem], Any]] = [
        (problems.AlreadyExists, lambda: keys.create(name, dry_run=True)),
        (problems.NotFound, lambda: keys.rotate(f"{name}-2", dry_run=True)),
        (problems.RevisionMismatch, lambda: keys.disable(name, dry_run=True, revision=before.revision + 1)),
        (problems.NotFound, lambda: cluster.tokens.revoke("0" * 32, dry_run=True)),
    ]
    for refused, attempt in refusals:
        with pytest.raises(refused):
            attempt()
    assert keys.read(name) == before


def test_any_node_answers_from_its_own_state(cluster: Any, name: str) -> None:
    # The asked node may learn of the new key later than the others.
    until = time.monotonic() + 5
    while name not in [key.name for key in cluster.keys.list(stale=True)]:
        assert time.monotonic() < until
        time.sleep(0.01)
    assert cluster.keys.read(name, stale=True).name == name
    assert len(list(cluster.keys.versions(name, stale=True))) == 1
    assert list(cluster.tokens.list(stale=True))
    assert len(cluster.cluster(stale=True).nodes) == 3


def test_a_batch_answers_in_order_with_its_problems(cluster: Any, name: str) -> None:
    texts = [f"row {row}".encode() for row in range(1000)]
    sealed = cluster.encrypt_batch(name, texts)
    opened = cluster.decrypt_batch(name, [one.ciphertext for one in sealed])
    assert [one.plaintext for one in opened] == texts

    first, _ = cluster.encrypt_batch(name, [Encrypt(b"a", aad=b"1"), b"b"])
    wrong, right = cluster.decrypt_batch(name, [first.ciphertext, Decrypt(first.ciphertext, aad=b"1")])
    assert isinstance(wrong, problems.CryptographicFailure)
    assert right.plaintext == b"a"
    moved, lost = cluster.reencrypt_batch(name, [Reencrypt(first.ciphertext, b"1", to_aad=b"2"), b"nonsense"])
    assert cluster.decrypt(name, moved.ciphertext, aad=b"2").plaintext == b"a"
    assert isinstance(lost, Problem)


def test_a_batch_across_keys_is_one_request(cluster: Any, name: str) -> None:
    other, disabled = (cluster.keys.create(f"{name}-{suffix}").name for suffix in "ab")
    items = [Decrypt(cluster.encrypt(key, key.encode(), aad=b"1").ciphertext, b"1") for key in [name, other, disabled]]
    cluster.keys.disable(disabled)
    first, second, *failed = cluster.decrypt_any_batch([*items, items[0].ciphertext])
    assert [(it.key, it.plaintext.decode()) for it in (first, second)] == [(name, name), (other, other)]
    assert [type(problem) for problem in failed] == [problems.WrongState, problems.CryptographicFailure]
    assert len({result.receipt for result in [first, second, *failed]}) == 1


def test_the_longest_request_id_prefix_reaches_the_audit_log(cluster: Any, name: str) -> None:
    prefix = 'ticket-4711,"ann"'.ljust(95, "x")
    view = cluster.with_request_id_prefix("replaced").with_deadline(20).with_request_id_prefix(prefix)
    receipts = [client.encrypt(name, b"x").receipt for client in (view, view.in_namespace("default"), cluster)]
    first, second, plain = (cluster.api.show_audit_entry(receipt)["request_id"] for receipt in receipts)
    assert first != second
    assert (first[:96], second[:96], len(plain)) == (f"{prefix}.", f"{prefix}.", 32)


def test_a_batch_has_any_size(cluster: Any, name: str) -> None:
    """More items than a request may have, more bytes, and items that fit into none."""
    texts = [f"row {row}".encode() for row in range(2500)] + [bytes([row]) * 65_536 for row in range(40)]
    sealed = [one.ciphertext for one in cluster.encrypt_batch(name, texts)]
    cluster.keys.rotate(name)
    renewed = cluster.reencrypt_batch(name, sealed)
    assert {one.version for one in renewed} == {2}
    assert [one.plaintext for one in cluster.decrypt_batch(name, [one.ciphertext for one in renewed])] == texts

    wrong = {7: bytes(70_000), 1800: bytes(65_537), 1801: bytes(2_000_000)}
    results = cluster.encrypt_batch(name, [wrong.get(row, b"a") for row in range(1802)])
    failed = {row: result for row, result in enumerate(results) if isinstance(result, Problem)}
    assert {row: problem.code for row, problem in failed.items()} == {
        7: "invalid_argument",
        1800: "invalid_argument",
        1801: "too_large",
    }
    assert "`batch[1800].plaintext` has 65537 bytes" in str(failed[1800])
    with pytest.raises(problems.NotFound):
        cluster.encrypt_batch(f"{name}-2", texts)
    with pytest.raises(problems.InvalidArgument, match="`name`"):
        cluster.encrypt_batch("a b", texts)


def test_tokens_have_duties_and_an_end(cluster: Any, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    made = cluster.tokens.create("reader", roles=["auditor"], ttl=timedelta(hours=1))
    (listed,) = [token for token in cluster.tokens.list() if token.id == made.id]
    assert (listed.name, listed.roles) == ("reader", ["auditor"])
    with Client(token=made.token) as reader:
        assert reader.keys.read(name).name == name
        with pytest.raises(problems.Forbidden):
            reader.encrypt(name, b"x")
        cluster.tokens.revoke(made.id)
        with pytest.raises(problems.Unauthenticated):
            reader.keys.read(name)


def test_a_repeated_change_happens_once(cluster: Any, name: str) -> None:
    key = uuid.uuid4().hex
    assert [cluster.keys.rotate(name, idempotency_key=key).primary_version for _ in range(2)] == [2, 2]
    with pytest.raises(problems.IdempotencyKeyReused):
        cluster.keys.disable(name, idempotency_key=key)
    made = cluster.tokens.create("once", idempotency_key=f"t{key}")
    with pytest.raises(problems.AlreadyDone) as raised:
        cluster.tokens.create("once", idempotency_key=f"t{key}")
    assert raised.value.id == made.id
    cluster.tokens.revoke(made.id)


def test_the_cluster_and_each_node_say_how_they_are(cluster: Any) -> None:
    status = cluster.cluster()
    assert (len(status.nodes), status.survives.nodes) == (3, 1)
    assert status.kek.copies == 3
    leaders = [node.id for node in status.nodes if node.role == "leader"]
    assert leaders == [status.leader]
    healths = [cluster.health(address) for address in cluster.addresses]
    assert {health.phase for health in healths} == {"serving"}
    assert {health.node_id for health in healths} == {node.id for node in status.nodes}
    settings = cluster.call("GET", "/v1/cluster/settings")
    assert cluster.call("PATCH", "/v1/cluster/settings", {}) == settings


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda path: path.stem)
def test_the_examples_work(
    example: Path, environment: dict[str, str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for variable, value in environment.items():
        monkeypatch.setenv(variable, value)
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(example), run_name="__main__")


@pytest.mark.parametrize("page", ["README.md", "clients/python/README.md"])
def test_the_pages_work(cluster: Any, name: str, page: str) -> None:
    """Their Python is run, with a new key in place of theirs."""
    text = (Path(__file__).parents[3] / page).read_text()
    blocks = re.findall(r"^```python\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    assert blocks
    for block in blocks:
        new = f'"{uuid.uuid4().hex}"' if "keys.create" in block else f'"{name}"'
        source = re.sub(r'"(payments|demo|api-tokens)"', new, block)
        with Client() as client:
            code = compile(source, page, "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
            result = eval(code, {"client": client, "StrongroomError": StrongroomError})
            if inspect.iscoroutine(result):
                asyncio.run(result)
