"""`client.api`, which has every route."""

import json
import socket
import uuid
from typing import Any

import pytest

import generate_api
from strongroom import Client, problems


def test_there_is_a_method_for_every_route(cluster: Any) -> None:
    expected = generate_api.source(cluster.api.openapi())
    assert generate_api.TARGET.read_text() == expected, "run generate_api.py, and then generate.py"


def test_changes_reads_and_lists(cluster: Any) -> None:
    name = uuid.uuid4().hex
    cluster.api.create_namespace({"name": name})
    api = cluster.in_namespace(name).api
    assert api.create_key({"name": "k"}, dry_run=True) == {"dry_run": True}
    key = api.create_key({"name": "k"}, idempotency_key=name)
    assert api.create_key({"name": "k"}, idempotency_key=name)["id"] == key["id"]
    with pytest.raises(problems.RevisionMismatch):
        api.update_key("k", {"description": "new"}, revision=key["revision"] - 1)
    for alias in ["a/1", "a/2", "a/3"]:
        api.put_alias(alias, {"key": "k"})
    assert api.show_alias("a/2")["key"] == "k"
    assert api.delete_alias("a/2") is None
    assert [alias["name"] for alias in api.list_aliases(page_size=1)] == ["a/1", "a/3"]
    assert api.disable_version("k", 1)["state"] == "disabled"
    assert [it["action"] for it in api.search_audit(key="k", action="create_key", from_=key["created_at"])]
    assert api.who_can({"action": "decrypt", "key": "k"})


def test_responses_that_are_not_json(cluster: Any) -> None:
    assert cluster.api.show_checkpoint().count(b"\n") >= 4
    assert len(cluster.api.show_tile("0/000.p/1")) == 32
    assert all(json.loads(line) for line in b"".join(cluster.api.make_report()).splitlines())
    with pytest.raises(problems.InvalidArgument):
        list(cluster.api.make_backup({"recipients": []}))
    with pytest.raises(problems.NotFound):
        cluster.api.prove_audit_entry(2**40)


def test_a_stream_comes_from_the_first_node_that_responds(environment: dict[str, str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as closed:
        addresses = [f"127.0.0.1:{closed.getsockname()[1]}", *environment["STRONGROOM_ADDR"].split(",")]
    with Client(addresses, token=environment["STRONGROOM_TOKEN"], cacert=environment["STRONGROOM_CACERT"]) as client:
        recipient = client.keys.create(uuid.uuid4().hex, algorithm="x25519").name
        raw = client.api.show_public_key(recipient)["raw"]
        assert b"".join(client.api.make_backup({"recipients": [raw]})).startswith(b"age-encryption.org/v1")


def test_a_released_name_is_used_again_and_restored(cluster: Any) -> None:
    old = cluster.keys.create(uuid.uuid4().hex, deletion_protection=False)
    sealed = cluster.encrypt(old.name, b"data").ciphertext
    cluster.keys.schedule_destruction(old.name, force=True)
    assert cluster.keys.release_name(old.name).name_released
    cluster.keys.create(old.name, deletion_protection=False)
    renamed = f"deleted-{old.id}"
    assert cluster.keys.cancel_destruction(renamed).former_name == old.name
    with pytest.raises(problems.AlreadyExists):
        cluster.keys.restore_name(renamed)
    cluster.keys.schedule_destruction(old.name)
    cluster.keys.release_name(old.name)
    assert cluster.keys.restore_name(renamed).name == old.name
    cluster.keys.enable(old.name)
    assert cluster.decrypt(old.name, sealed).plaintext == b"data"
