"""Namespaces, sessions and client certificates."""

import uuid
from pathlib import Path
from typing import Any

import pytest
import trustme

from strongroom import Client, problems
from strongroom._request import path_in

from .conftest import Connect
from .scripted import HANG_UP, NO_KEYS, refusal, running


def test_what_a_namespace_owns_moves_and_the_rest_stays() -> None:
    for rest in ["keys?label=a", "keys/k/policies/p", "tokens", "decrypt", "policies/test", "audit/entries/7"]:
        assert path_in("shop", f"/v1/{rest}") == f"/v1/namespaces/shop/{rest}"
        assert path_in(None, f"/v1/{rest}") == f"/v1/{rest}"
    for rest in ["policies/schema", "cluster/policies", "audit/entries/7/proof", "auth/self", "namespaces/a/keys"]:
        assert path_in("shop", f"/v1/{rest}") == f"/v1/{rest}"


def test_a_client_keeps_to_its_namespace_and_its_token(
    authority: trustme.CA, ca: str, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("STRONGROOM_NAMESPACE", "shop")
    with running(authority, NO_KEYS) as node:
        client = connect(node.address, token="one", cacert=ca)
        for each in [client.in_namespace("bank").with_token("two"), client]:
            list(each.keys.list())
        seen = [(it.path.split("/")[3], it.headers["authorization"]) for it in node.seen]
        assert seen == [("bank", "Bearer two"), ("shop", "Bearer one")]
        for wrong in ["", "a/../b"]:
            with pytest.raises(problems.ConfigurationError):
                client.in_namespace(wrong)


def test_a_login_shows_no_token_and_spends_a_secret_once(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, HANG_UP, HANG_UP, refusal("unauthenticated", 401)) as node:
        client = connect(node.address, token="t0ken", cacert=ca)
        with pytest.raises(problems.Unreachable) as raised:
            client.login("machine", secret="srm.1.x\n")
        assert not raised.value.is_definite
        assert [seen.body for seen in node.seen] == [{"method": "machine", "secret": "srm.1.x"}]
        with pytest.raises(problems.Unauthenticated):
            client.login("jwt", jwt="a.b.c")
        assert not any({"authorization", "idempotency-key"} & seen.headers.keys() for seen in node.seen)


def test_a_wrong_credential_is_not_waited_out(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, refusal("rate_limited", 429, Retry_After="1", WWW_Authenticate="Bearer")) as node:
        with pytest.raises(problems.RateLimited):
            connect(node.address, token="t0ken", cacert=ca).whoami()
        assert len(node.seen) == 1


def test_a_certificate_that_cannot_be_used_is_told_at_once(tmp_path: Path) -> None:
    with pytest.raises(problems.ConfigurationError, match="client certificate cannot be used"):
        Client("127.0.0.1", client_cert=tmp_path / "missing")
    with pytest.raises(problems.ConfigurationError, match="needs `client_cert`"):
        Client("127.0.0.1", client_key=tmp_path / "missing")


def test_a_machine_logs_in_and_works_in_its_namespace(cluster: Any) -> None:
    name = f"n{uuid.uuid4().hex}"
    cluster.call("POST", "/v1/namespaces", {"name": name})
    tenant = cluster.in_namespace(name)
    tenant.keys.create("a")
    principal = tenant.call("POST", "/v1/machines", {"name": "m"})["principal"]
    tenant.call("POST", "/v1/bindings", {"subject": principal, "role": "user"})
    session = cluster.login("machine", secret=tenant.call("POST", "/v1/machines/m/secrets", {"uses": 1})["secret"])
    assert session.token not in repr(session)

    machine = tenant.with_token(session.token)
    assert [(it.subject, it.role) for it in machine.whoami().bindings] == [(principal, "user")]
    assert machine.decrypt_any(machine.encrypt("a", b"1").ciphertext).plaintext == b"1"
    with pytest.raises(problems.Forbidden):
        machine.in_namespace("default").random(1)
    with pytest.raises(problems.InvalidPolicy) as raised:
        tenant.call("PUT", "/v1/policies/p", {"text": "permit(principal, action, resource) when { 1 + };"})
    assert raised.value.errors[0][0] > 0
    machine.logout()
    with pytest.raises(problems.Unauthenticated):
        machine.whoami()


def test_a_certificate_is_a_credential(cluster: Any, connect: Connect, tmp_path: Path) -> None:
    name, roots, file = f"i{uuid.uuid4().hex}", trustme.CA(), tmp_path / "client.pem"
    issuer = {"kind": "certificate", "roots_pem": roots.cert_pem.bytes().decode(), "subject": {"from": "dns"}}
    cluster.call("PUT", f"/v1/issuers/{name}", issuer)
    roots.issue_cert("app.example").private_key_and_cert_chain_pem.write_to_path(file)
    # Every node has to know the issuer before it asks for certificates.
    for address in cluster.addresses:
        connect(address).call("GET", f"/v1/issuers/{name}")
    client = connect(token="", client_cert=file)
    assert client.whoami().principal == client.login("certificate").principal == f"service:{name}/app.example"
    cluster.call("DELETE", f"/v1/issuers/{name}")
