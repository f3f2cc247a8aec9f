"""Sends ACME requests that well-behaved clients never send."""

import base64
import hmac
import json
import secrets

import pytest
import requests
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils

from support import NODES, TRUSTED, api, create_ca, is_revoked, issue, load, new_key, put_profile, request, send

DER = serialization.Encoding.DER


def encode(value):
    data = value if isinstance(value, bytes) else json.dumps(value).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def jwk(key):
    point = key.public_key().public_numbers()
    return {"kty": "EC", "crv": "P-256", "x": encode(point.x.to_bytes(32)), "y": encode(point.y.to_bytes(32))}


def signed(key, header, payload):
    parts = {"protected": encode(header), "payload": "" if payload is None else encode(payload)}
    message = "{protected}.{payload}".format(**parts).encode()
    if isinstance(key, bytes):
        return parts | {"signature": encode(hmac.digest(key, message, "sha256"))}
    r, s = utils.decode_dss_signature(key.sign(message, ec.ECDSA(hashes.SHA256())))
    return parts | {"signature": encode(r.to_bytes(32) + s.to_bytes(32))}


def post(url, body):
    """Sends to any node, as a load balancer would."""
    headers = {"Content-Type": "application/jose+json", "Host": NODES[0].removeprefix("https://")}
    url = url.replace(NODES[0], secrets.choice(NODES))
    return requests.post(url, json.dumps(body), headers=headers, verify=TRUSTED, timeout=60)


def problem(response):
    return response.json()["type"].removeprefix("urn:ietf:params:acme:error:")


class Client:
    def __init__(self, ca, *names):
        self.ca, self.name, self.key, self.kid = ca["name"], f"b{secrets.token_hex(4)}", new_key(), None
        self.bindings = f"/v1/cas/{self.ca}/profiles/web/acme-bindings"
        self.binding = api(f"POST {self.bindings}", {"name": self.name, "dns_names": names})
        self.urls = requests.get(self.binding["directory"], verify=TRUSTED, timeout=60).json()

    def body(self, url, payload, /, **header):
        nonce = requests.head(self.urls["newNonce"], verify=TRUSTED, timeout=60).headers["Replay-Nonce"]
        identity = {"kid": self.kid} if self.kid else {"jwk": jwk(self.key)}
        return signed(self.key, {"alg": "ES256", "url": url, "nonce": nonce} | identity | header, payload)

    def send(self, url, payload=None):
        url = self.urls.get(url, url)
        return post(url, self.body(url, payload))

    def register(self, secret=None, bound=None):
        secret = secret or base64.urlsafe_b64decode(self.binding["hmac_key"] + "==")
        header = {"alg": "HS256", "kid": self.binding["kid"], "url": self.urls["newAccount"]}
        self.kid = None
        response = self.send("newAccount", {"externalAccountBinding": signed(secret, header, jwk(bound or self.key))})
        self.kid = response.headers.get("Location")
        return response

    def order(self, *names, **fields):
        return self.send("newOrder", {"identifiers": [{"type": "dns", "value": name} for name in names]} | fields)

    def finalize(self, order, csr):
        return self.send(order.json()["finalize"], {"csr": encode(csr.public_bytes(DER))})

    def revoke(self, certificate, **fields):
        return self.send("revokeCert", {"certificate": encode(certificate.public_bytes(DER))} | fields)


@pytest.fixture
def client():
    client = Client(create_ca(), "*.a.shop.example")
    assert client.register().status_code == 201
    return client


def test_a_binding_admits_one_account():
    client = Client(create_ca(), "a.shop.example")
    assert problem(client.send("newAccount", {})) == "externalAccountRequired"
    assert problem(client.send("newAccount", {"onlyReturnExisting": True})) == "accountDoesNotExist"
    assert problem(client.register(secret=bytes(32))) == "unauthorized"
    assert problem(client.register(bound=new_key())) == "unauthorized"
    assert [client.register().status_code for _ in range(2)] == [201, 200]
    client.key = new_key()
    assert problem(client.register()) == "unauthorized"


def test_an_order_is_ready_at_once_and_is_logged(client):
    order = client.order("WWW.a.shop.example", "*.a.shop.example")
    assert (order.status_code, order.json()["status"]) == (201, "ready")
    authorizations = [client.send(url).json() for url in order.json()["authorizations"]]
    assert [(it["status"], it["identifier"]["value"], it.get("wildcard")) for it in authorizations] == [
        ("valid", "a.shop.example", True),
        ("valid", "www.a.shop.example", None),
    ]
    csr = request("*.a.shop.example", common_name="www.a.shop.example")
    finalized = client.finalize(order, csr).json()
    assert client.finalize(order, csr).json() == finalized == client.send(order.headers["Location"]).json()
    assert problem(client.finalize(order, request("*.a.shop.example", "www.a.shop.example"))) == "orderNotReady"
    leaf, issuer = x509.load_pem_x509_certificates(client.send(finalized["certificate"]).content)
    leaf.verify_directly_issued_by(issuer)
    [record] = api(f"GET /v1/audit/entries?serial={leaf.serial_number:x}")["entries"]
    assert (record["action"], record["principal"]) == ("issue_certificate", f"machine:{client.binding['kid']}")
    assert record["details"]["sha256"] == leaf.fingerprint(hashes.SHA256()).hex()
    other = Client({"name": client.ca}, "*.a.shop.example")
    other.register()
    assert other.send(finalized["certificate"]).status_code == 404


def test_names_are_checked_when_ordering_and_when_finalizing(client):
    for name in ["b.shop.example", "x.y.a.shop.example", "bank.example", "10.0.0.1", ""]:
        assert problem(client.order("www.a.shop.example", name)) == "rejectedIdentifier"
    assert (
        problem(client.send("newOrder", {"identifiers": [{"type": "ip", "value": "10.0.0.1"}]}))
        == "unsupportedIdentifier"
    )
    assert problem(client.order("www.a.shop.example", notAfter="2999-01-01T00:00:00Z")) == "malformed"
    order = client.order("www.a.shop.example")
    for csr in [
        request("api.a.shop.example"),
        request("www.a.shop.example", common_name="api.a.shop.example"),
        request("www.a.shop.example", x509.UniformResourceIdentifier("spiffe://prod.example/a")),
        request("www.a.shop.example", key=client.key),
    ]:
        assert problem(client.finalize(order, csr)) == "badCSR"
    put_profile(client.ca, dns_names=["*.b.shop.example"])
    assert problem(client.finalize(order, request("www.a.shop.example"))) == "unauthorized"
    put_profile(client.ca)
    api(f"DELETE {client.bindings}/{client.name}")
    assert problem(client.finalize(order, request("www.a.shop.example"))) == "unauthorized"


def test_a_request_works_once_and_only_at_its_url(client):
    url, payload = client.urls["newOrder"], {"identifiers": [{"type": "dns", "value": "www.a.shop.example"}]}
    body = client.body(url, payload)
    assert problem(post(client.urls["keyChange"], body)) == "unauthorized"
    assert problem(post(url, body | {"payload": encode({"identifiers": []})})) == "unauthorized"
    assert post(url, body).status_code == 201
    assert [problem(post(url, body)) for _ in range(4)] == ["badNonce"] * 4
    assert problem(post(url, client.body(url, payload, nonce="AAAA"))) == "badNonce"
    assert problem(post(url, client.body(url, payload, alg="none"))) == "badSignatureAlgorithm"
    assert problem(post(url, client.body(url, payload, jwk=jwk(client.key)))) == "malformed"
    assert requests.get(client.kid, verify=TRUSTED, timeout=60).status_code == 405


def test_an_account_can_change_its_key_and_end_itself(client):
    new, url = new_key(), client.urls["keyChange"]
    change = {"account": client.kid, "oldKey": jwk(client.key)}
    header = {"alg": "ES256", "url": url, "jwk": jwk(new)}
    assert problem(client.send(url, signed(client.key, header, change))) == "malformed"
    assert client.send(url, signed(new, header, change)).ok
    assert problem(client.send(client.kid)) == "unauthorized"
    client.key = new
    assert client.send(client.kid, {"status": "deactivated"}).json()["status"] == "deactivated"
    assert problem(client.order("www.a.shop.example")) == "unauthorized"
    assert problem(client.register()) == "unauthorized"


def test_guards_apply_to_an_account(client):
    order = client.order("www.a.shop.example")
    policy = f"/v1/keys/ca-{client.ca}/policies/stop"
    api(f"PUT {policy}", {"text": 'forbid(principal, action in Action::"any_sign", resource);'})
    assert problem(client.finalize(order, request("www.a.shop.example"))) == "unauthorized"
    api(f"DELETE {policy}")
    api("POST /v1/principals/revoke", {"principal": f"machine:{client.binding['kid']}"})
    assert problem(client.finalize(order, request("www.a.shop.example"))) == "unauthorized"


def test_revoking_needs_the_names_or_the_key(client):
    key, ca = new_key(), {"name": client.ca}
    own = load(issue(ca, request("www.a.shop.example"))["certificate"])
    other = load(issue(ca, request("www.a.shop.example", "b.shop.example", key=key))["certificate"])
    foreign = load(issue(create_ca(), request("www.a.shop.example"))["certificate"])
    assert [problem(client.revoke(certificate)) for certificate in [other, foreign]] == ["unauthorized"] * 2
    assert problem(client.revoke(own, reason=6)) == "badRevocationReason"
    assert client.revoke(own, reason=1).ok
    client.kid = None
    assert problem(client.revoke(other)) == "unauthorized"
    assert (is_revoked(client.ca, own), is_revoked(client.ca, other)) == (True, False)
    client.key = key
    assert client.revoke(other).ok
    assert problem(client.revoke(other)) == "alreadyRevoked"
    assert is_revoked(client.ca, other)
    assert (
        send(f"GET /v1/audit/entries?serial={other.serial_number:x}").json()["entries"][0]["action"] == "revoke_issued"
    )
