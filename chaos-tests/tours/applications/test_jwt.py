"""Signing and verifying JWTs, with PyJWT as the verifier. The node's own address is its `api.issuer_url`."""

import json
import os
import ssl
from typing import Any

import httpx
import jwt
import pytest
from support import CA, URL, run

DISCOVERY = "/.well-known/openid-configuration"
TLS = ssl.create_default_context(cafile=CA)
# Every request names another host, which must never become the issuer.
HEADERS = {"Host": "other.test", "X-Forwarded-Host": "other.test"}
HTTP = httpx.Client(base_url=URL, verify=TLS, headers=HEADERS, trust_env=False, timeout=30)


def post(path: str, **body: Any) -> Any:
    response = HTTP.post(path, json=body, headers={"Authorization": f"Bearer {os.environ['STRONGROOM_TOKEN']}"})
    return response.raise_for_status().json()


def discover(issuer: str) -> dict[str, Any]:
    document = HTTP.get(issuer + DISCOVERY).json()
    assert document["issuer"] == issuer
    assert document["jwks_uri"].startswith(URL + "/")
    return {key["kid"]: key for key in HTTP.get(document["jwks_uri"]).json()["keys"]}


def verify(token: str, issuer: str) -> Any:
    return jwt.decode(token, jwt.PyJWK(discover(issuer)[jwt.get_unverified_header(token)["kid"]]), issuer=issuer)


@pytest.mark.parametrize("namespace", ["default", "shop"])
def test_each_namespace_is_an_issuer_of_its_listed_keys(namespace: str, monkeypatch: pytest.MonkeyPatch) -> None:
    base = f"/v1/namespaces/{namespace}"
    issuer = URL if namespace == "default" else URL + base
    if namespace != "default":
        post("/v1/namespaces", name=namespace)
    monkeypatch.setenv("STRONGROOM_NAMESPACE", namespace)
    key = post(f"{base}/keys", name="tokens", algorithm="ecdsa-p256", labels={"jwks": "true"})["id"]
    assert not discover(issuer)
    run(f"jwt openid-key add {key}")
    assert key in run("jwt openid-key list")
    assert bool(discover(URL)) == (namespace == "default")

    post(f"{base}/keys/tokens/rotate")
    signed = post(f"{base}/keys/tokens/sign-jwt", claims={"sub": "shop"}, ttl="1m")
    claims = verify(signed["jwt"], issuer)
    assert (signed["version"], claims["sub"], claims["exp"] - claims["iat"]) == (2, "shop", 60)
    for options in ["", "--typ at+jwt --version 1"]:
        verify(run(f"jwt sign -k tokens {options}", "{}"), issuer)
        own = run(f"jwt sign -k tokens {options}", '{"iss": "own"}')
        assert jwt.decode(own, options={"verify_signature": False})["iss"] == "own"

    post(f"{base}/keys/tokens/versions/1/disable")
    assert list(discover(issuer)) == ["tokens:2"]
    run(f"jwt openid-key remove {key}")
    assert not discover(issuer)


def test_jwt_verify_accepts_only_current_tokens_of_usable_versions() -> None:
    def sign(key: str, **claims: Any) -> Any:
        return post(f"/v1/keys/{key}/sign-jwt", claims=claims)["jwt"]

    for name in ["own", "other"]:
        post("/v1/keys", name=name, algorithm="ed25519")
    with pytest.raises(httpx.HTTPStatusError, match="422"):
        sign("own", too_long_to_verify="x" * 50_000)
    token = sign("own", aud="billing")
    forged = sign("own").rpartition(".")[0] + "." + token.rpartition(".")[2]
    post("/v1/keys/own/rotate")
    for invalid in [forged, sign("other"), sign("own", exp=1), jwt.encode({"exp": 2**32}, "", "none")]:
        run("jwt verify -k own", invalid, status=2)
    run("jwt verify -k own --audience shop", token, status=2)
    run("jwt verify -k own", token, status=2)
    run("jwt verify -k own", f"{token}\n{token}", status=1)

    newer = sign("own")
    post("/v1/keys/own/versions/2/disable")
    run("jwt verify -k own", newer, status=2)
    assert json.loads(run(f"jwt verify -k own --issuer {URL} --audience billing", token))["aud"] == "billing"
