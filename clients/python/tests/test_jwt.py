"""JWTs, verified by PyJWT from the JWKS alone."""

import time
import uuid
from datetime import UTC, datetime, timedelta
from typing import Any

import jwt
import pytest
import trustme

from strongroom import Sign, problems

from .conftest import Connect
from .scripted import NO_KEYS, running


def published(cluster: Any, algorithm: str) -> str:
    key = uuid.uuid4().hex
    cluster.keys.create(key, algorithm=algorithm, labels={"jwks": "true"})
    return key


def verified(cluster: Any, token: str) -> dict[str, Any]:
    """The header and the claims together."""
    header = jwt.get_unverified_header(token)
    # A node serves the JWKS from its own state, which may lag behind the leader's.
    name, give_up = header["kid"].partition(":")[0], time.monotonic() + 30
    current = cluster.keys.public_key(name, version=int(header["kid"].partition(":")[2])).jwk
    while current not in cluster.jwks() and time.monotonic() < give_up:
        time.sleep(0.01)
    key = jwt.PyJWKSet(cluster.jwks())[header["kid"]]
    return header | jwt.decode(token, key, algorithms=[key.algorithm_name])


@pytest.mark.parametrize(
    ("algorithm", "alg"),
    [
        ("ecdsa-p256", "ES256"),
        ("ecdsa-p384", "ES384"),
        ("ecdsa-p521", "ES512"),
        ("ecdsa-secp256k1", "ES256K"),
        ("ed25519", "EdDSA"),
        ("rsa-2048", "PS256"),
    ],
)
def test_pyjwt_verifies_each_algorithm(cluster: Any, algorithm: str, alg: str) -> None:
    token = verified(cluster, cluster.sign_jwt(published(cluster, algorithm), {"sub": "zoë"}))
    assert (token["alg"], token["typ"], token["sub"], token["exp"] - token["iat"]) == (alg, "JWT", "zoë", 3600)


def test_a_label_chooses_the_rsa_algorithm(cluster: Any) -> None:
    key = published(cluster, "rsa-2048")
    for alg in ["RS256", "RS384", "RS512", "PS384", "PS512"]:
        cluster.keys.update(key, labels={"jwt-alg": alg})
        assert verified(cluster, cluster.sign_jwt(key, {}))["alg"] == alg


def test_the_permission_to_sign_is_enough(cluster: Any) -> None:
    key, signer = published(cluster, "ed25519"), cluster.tokens.create("signer")
    policy = f'permit(principal == Token::"{signer.id}", action == Action::"sign", resource);'
    cluster.api.put_policy_at_key(key, "signer", {"text": policy})
    cluster.keys.rotate(key)
    for options, version in [({}, 2), ({"version": 1, "headers": {"typ": "at+jwt"}}, 1)]:
        token = cluster.with_token(signer.token).sign_jwt(key, {}, **options)
        assert verified(cluster, token)["kid"] == f"{key}:{version}"


def test_one_request_signs_and_adds_no_issuer(authority: trustme.CA, ca: str, connect: Connect) -> None:
    with running(authority, (200, {"jwt": "a.b.c", "version": 1}, {})) as node:
        assert connect(node.address, cacert=ca).sign_jwt("k", {"iat": 1, "exp": 2}) == "a.b.c"
        assert [seen.body for seen in node.seen] == [{"claims": {"iat": 1, "exp": 2}, "omit_issuer": True}]


def test_a_staged_version_signs_only_when_named(cluster: Any) -> None:
    key = published(cluster, "ed25519")
    cluster.keys.rotate(key, stage=True)
    assert verified(cluster, cluster.sign_jwt(key, {}))["kid"] == f"{key}:1"
    assert verified(cluster, cluster.sign_jwt(key, {}, version=2))["kid"] == f"{key}:2"
    assert [it.version for it in cluster.sign_batch(key, [Sign(b"a", version=2), b"a"])] == [2, 1]


def test_times_and_headers_can_be_given(cluster: Any) -> None:
    key, end = published(cluster, "ed25519"), datetime(2100, 1, 1, tzinfo=UTC)
    token = verified(cluster, cluster.sign_jwt(key, {"iat": 5, "exp": end}, headers={"typ": "at+jwt"}))
    assert (token["iat"], token["exp"], token["typ"]) == (5, end.timestamp(), "at+jwt")
    token = verified(cluster, cluster.sign_jwt(key, {}, ttl=timedelta(minutes=5)))
    assert token["exp"] - token["iat"] == 300


@pytest.mark.parametrize("algorithm", ["x25519", "hmac-sha256"])
def test_only_signing_keys_sign_jwts(cluster: Any, algorithm: str) -> None:
    with pytest.raises(problems.UnsupportedForKey):
        cluster.sign_jwt(cluster.keys.create(uuid.uuid4().hex, algorithm=algorithm).name, {})


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"claims": {"exp": "1h"}}, "`exp` must be"),
        ({"claims": {"nbf": datetime(2100, 1, 1)}}, "with a time zone"),
        ({"claims": {"exp": 1}, "ttl": timedelta(hours=1)}, "not both"),
        ({"claims": {"id": b"1"}}, "bytes is not JSON"),
        ({"claims": {"ids": [2**64]}}, "must fit into 64 bits"),
        ({"claims": {}, "ttl": timedelta(0)}, "at least one second"),
        ({"claims": {}, "headers": {"alg": "none"}}, "must not contain alg"),
    ],
)
def test_wrong_arguments_are_not_sent(
    authority: trustme.CA, ca: str, connect: Connect, arguments: dict[str, Any], message: str
) -> None:
    with running(authority, NO_KEYS) as node, pytest.raises((TypeError, ValueError), match=message):
        connect(node.address, cacert=ca).sign_jwt("k", **arguments)
    assert node.seen == []
