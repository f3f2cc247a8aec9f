"""Certificates, tokens and sessions that end while a client lives."""

import multiprocessing
import ssl
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import trustme

from strongroom import Client, problems

from .conftest import Connect
from .scripted import A_KEY, HANG_UP, Node, Script, Seen, refusal, running

OK: Script = (200, A_KEY, {})
REJECTED = refusal("unauthenticated", 401)
THROTTLED = refusal("rate_limited", 429, WWW_Authenticate="Bearer")


def session(token: str, seconds: int = 1000) -> Script:
    end = datetime.now(UTC) + timedelta(seconds=seconds)
    return 200, {"id": "s", "token": token, "expires_at": end.isoformat(), "principal": "p", "groups": []}, {}


def credentials(node: Node) -> list[str]:
    """The bearer token of each request, or the JWT of a login."""
    return [seen.headers.get("authorization", "").removeprefix("Bearer ") or seen.body["jwt"] for seen in node.seen]


def test_a_renewed_certificate_is_used_once_its_key_is_there(
    authority: trustme.CA, ca: str, connect: Connect, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = authority.issue_cert("old.example"), authority.issue_cert("new.example")
    chain, key = tmp_path / "tls.crt", tmp_path / "tls.key"
    old.cert_chain_pems[0].write_to_path(chain)
    old.private_key_pem.write_to_path(key)
    with running(authority, OK) as node:
        monkeypatch.chdir(tmp_path)
        client = connect(node.address, cacert=ca, client_cert=chain.name, client_key=key.name)
        monkeypatch.chdir(tmp_path.parent)
        client.keys.read("a")
        new.cert_chain_pems[0].write_to_path(chain)
        client.keys.read("a")
        key.unlink()
        client.keys.read("a")
        new.private_key_pem.write_to_path(key)
        client.keys.read("a")
        client.keys.read("a")
        assert [(it.certificate, it.connection) for it in node.seen] == 3 * [("old.example", 0)] + 2 * [
            ("new.example", 1)
        ]


def test_a_callers_context_reconnects_after_a_rejection(authority: trustme.CA, ca: str, connect: Connect) -> None:
    context = ssl.create_default_context(cadata=ca)
    authority.issue_cert("old.example").configure_cert(context)
    with running(authority, REJECTED, OK) as node:
        client = connect(node.address, cacert=context)
        with pytest.raises(problems.Unauthenticated):
            client.keys.read("a")
        authority.issue_cert("new.example").configure_cert(context)
        client.keys.read("a")
        assert node.seen[1].certificate == "new.example"


def test_the_ca_and_token_follow_a_moved_link(authority: trustme.CA, connect: Connect, tmp_path: Path) -> None:
    """Kubernetes renews a mounted volume this way."""
    link = tmp_path / "data"

    def mount(token: str, trusted: trustme.CA, encoding: str) -> None:
        (tmp_path / token).mkdir()
        link.unlink(missing_ok=True)
        link.symlink_to(token)
        trusted.cert_pem.write_to_path(link / "ca")
        (link / "token").write_text(f"{token}\r\n", encoding)

    with running(authority, OK) as node:
        mount("one", trustme.CA(), "utf-8-sig")
        client = connect(node.address, cacert=link / "ca", token_file=link / "token")
        with pytest.raises(problems.Unreachable, match="did not sign"):
            client.keys.read("a")
        mount("two", authority, "utf-16")
        client.keys.read("a")
        (link / "token").write_text("")
        client.keys.read("a")
        assert credentials(node) == ["two", "two"]


@pytest.mark.parametrize("end", [REJECTED, THROTTLED])
def test_an_ended_session_is_replaced_once_per_call(
    authority: trustme.CA, ca: str, connect: Connect, tmp_path: Path, end: Script
) -> None:
    file = tmp_path / "jwt"
    file.write_text("jwt")
    with running(authority, session("s1"), OK, end, session("s2"), OK, end, session("s3"), end) as node:
        client = connect(node.address, cacert=ca, token="unused").with_login("kubernetes", jwt_file=file)
        client.keys.read("a")
        file.write_text("renewed")
        client.in_namespace("shop").keys.rotate("a")
        with pytest.raises((problems.Unauthenticated, problems.RateLimited)):
            client.keys.read("a")
        assert credentials(node) == ["jwt", "s1", "s1", "renewed", "s2", "s2", "renewed", "s3"]


def test_a_change_in_doubt_is_not_repeated_in_a_new_session(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, session("s1"), HANG_UP, REJECTED) as node:
        with pytest.raises(problems.OutcomeUnknown):
            connect(node.address, cacert=ca).with_login("jwt", jwt="jwt").keys.rotate("a")
        assert credentials(node) == ["jwt", "s1", "s1"]


@pytest.mark.parametrize(("renewal", "token"), [(session("s2", -5), "s2"), (REJECTED, "s1")])
def test_an_early_renewal_is_tried_once(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch, *, renewal: Script, token: str
) -> None:
    """Also if it fails, or if the local clock makes the new session look expired."""
    with running(authority, session("s1"), OK, renewal, OK) as node:
        client = connect(node.address, cacert=ca).with_login("jwt", jwt="jwt")
        client.keys.read("a")
        later = SimpleNamespace(time=lambda: time.time() + 950, monotonic=time.monotonic)
        for package in ["_sync", "_async"]:
            monkeypatch.setattr(f"strongroom.{package}.renewal.time", later)
        client.keys.read("a")
        client.keys.read("a")
        assert credentials(node) == ["jwt", "s1", "jwt", token, token]


def test_concurrent_calls_share_one_login(authority: trustme.CA, ca: str, connect: Connect) -> None:
    together = threading.Barrier(4)

    def respond(seen: Seen) -> Script:
        if seen.headers.get("authorization") == "Bearer s1":
            together.wait(30)
            return REJECTED
        return session("s2") if seen.body else OK

    with running(authority, session("s1"), respond) as node, ThreadPoolExecutor(4) as threads:
        client = connect(node.address, cacert=ca).with_login("jwt", jwt="jwt")
        list(threads.map(client.keys.read, "abcd"))
        assert credentials(node) == ["jwt", *4 * ["s1"], "jwt", *4 * ["s2"]]


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_running_login_blocks_neither_a_child_nor_a_deadline(authority: trustme.CA, ca: str) -> None:
    started, finish = threading.Event(), threading.Event()

    def slow_login(_: Seen) -> Script:
        started.set()
        finish.wait(60)
        return session("parent")

    with (
        running(authority, slow_login, session("child"), OK) as node,
        Client(node.address, cacert=ca, attempt_timeout=30).with_login("jwt", jwt="jwt") as client,
        ThreadPoolExecutor(1) as thread,
    ):
        first = thread.submit(client.keys.read, "a")
        assert started.wait(30)
        with pytest.raises(problems.Unreachable, match="no session before the deadline"):
            client.with_deadline(0.05).keys.read("a")
        child = multiprocessing.get_context("fork").Process(target=client.keys.read, args=["a"])
        child.start()
        child.join()
        finish.set()
        first.result()
        assert credentials(node) == ["jwt", "jwt", "child", "parent"]


def test_wrong_credential_arguments_fail_at_once(ca: str, connect: Connect) -> None:
    client = connect("127.0.0.1", cacert=ca)
    for method, given in [("jwt", {}), ("machine", {"jwt": "a"}), ("jwt", {"jwt": "a", "jwt_file": "b"})]:
        with pytest.raises(problems.ConfigurationError, match="takes either"):
            client.with_login(method, **given)
    with pytest.raises(problems.ConfigurationError, match=r"^the credential file cannot be read: No such file[a-z ]*$"):
        client.with_login("machine", secret_file="srm.1.secret")


def test_a_machine_logs_in_again_at_a_real_cluster(cluster: Any) -> None:
    name = f"m{uuid.uuid4().hex}"
    principal = cluster.call("POST", "/v1/machines", {"name": name})["principal"]
    secret = cluster.call("POST", f"/v1/machines/{name}/secrets", {"uses": 2})["secret"]
    machine = cluster.with_login("machine", secret=secret)
    for _ in range(2):
        assert machine.whoami().principal == principal
        machine.logout()
    with pytest.raises((problems.Unauthenticated, problems.RateLimited)):
        machine.whoami()
