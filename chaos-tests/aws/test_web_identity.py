"""`AssumeRoleWithWebIdentity`, as a pod or a CI job uses it."""

import base64
import json
import os
import time
import uuid

import boto3
import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519

from clients import connect, error, key_name
from support import Api, strongroom

URL = "https://ci.example"
PRIVATE_KEY = ed25519.Ed25519PrivateKey.generate()
GROUPS = {
    "names": [f"CN=team-{n:02}-readers,OU=Groups,OU=Corp,DC=corp,DC=example,DC=com" for n in range(45)],
    "ids": [str(uuid.UUID(int=n)) for n in range(200)],
}


def encode(value):
    data = value if isinstance(value, bytes) else json.dumps(value).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def jwt(subject, **claims):
    now = int(time.time())
    claims = {"iss": URL, "aud": "strongroom", "sub": subject, "iat": now, "exp": now + 600, **claims}
    signed = f"{encode({'alg': 'EdDSA', 'kid': 'k'})}.{encode(claims)}"
    return f"{signed}.{encode(PRIVATE_KEY.sign(signed.encode()))}"


@pytest.fixture(scope="module")
def role(tmp_path_factory):
    """Trusts the issuer, and returns a role's ARN."""
    public = {"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": encode(PRIVATE_KEY.public_key().public_bytes_raw())}
    keys = tmp_path_factory.mktemp("issuer") / "jwks.json"
    keys.write_text(json.dumps({"keys": [public]}))
    options = ["--audience", "strongroom", "--subject-type", "service", "--groups-claim", "groups"]
    strongroom("issuer", "put", "ci", "--url", URL, "--keys-file", keys, *options)
    account = json.loads(strongroom("namespace", "show", "default", "-o", "json"))["aws_account_id"]
    return f"arn:aws:iam::{account}:role/any"


@pytest.fixture
def pod(role, tmp_path, monkeypatch):
    """Returns a function that makes a session with nothing but the variables of a pod."""

    def session(token):
        (tmp_path / "token").write_text(f"{token}\n")
        with monkeypatch.context() as pod:
            for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]:
                pod.delenv(name)
            pod.setenv("AWS_ROLE_ARN", role)
            pod.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
            session = boto3.Session()
            assert session.get_credentials().method == "assume-role-with-web-identity"
            return session

    return session


def bind(subject):
    strongroom("binding", "create", subject, "--role", "user")


def test_a_job_works_until_its_subject_is_revoked(pod, key):
    token = jwt("job")
    kms = pod(token).client("kms")
    assert error(kms.encrypt, KeyId=key, Plaintext=b"data") == "AccessDenied"
    bind("service:ci/job")
    blob = kms.encrypt(KeyId=key, Plaintext=b"data")["CiphertextBlob"]
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"data"
    assert "service:ci/job" in strongroom("audit", "search", "--action", "decrypt", "-o", "json")

    strongroom("principal", "revoke", "service:ci/job")
    assert error(kms.decrypt, CiphertextBlob=blob) == "UnrecognizedClient"
    assert error(pod(token).client("kms").decrypt, CiphertextBlob=blob) == "InvalidIdentityToken"


def test_a_key_policy_and_a_grant_name_the_subject(pod, kms, key):
    session = pod(jwt("reader"))
    arn = session.client("sts").get_caller_identity()["Arn"]
    kms.create_grant(KeyId=key, GranteePrincipal=arn, Operations=["Encrypt"])
    later = pod(jwt("reader")).client("kms")
    later.encrypt(KeyId=key, Plaintext=b"data")
    root = {"AWS": f"arn:aws:iam::{arn.split(':')[4]}:root"}
    statements = [("Allow", root, "kms:*"), ("Deny", {"AWS": arn}, "kms:Encrypt")]
    statements = [{"Effect": e, "Principal": p, "Action": a, "Resource": "*"} for e, p, a in statements]
    kms.put_key_policy(KeyId=key, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    assert error(later.encrypt, KeyId=key, Plaintext=b"data") == "AccessDenied"


def test_bad_tokens_and_roles(role):
    def assume(token, arn=role):
        call = connect(service="sts").assume_role_with_web_identity
        return error(call, RoleArn=arn, RoleSessionName="job", WebIdentityToken=token)

    for token in ["a.b.c", jwt("job", aud="other"), jwt("job", exp=1), os.environ["STRONGROOM_TOKEN"]]:
        assert assume(token) == "InvalidIdentityToken"
    assert assume(jwt("other"), "arn:aws:iam::999999999999:role/any") == "AccessDenied"
    assert assume(jwt("other"), "role") == "ValidationError"


@pytest.mark.parametrize("kind", GROUPS)
def test_many_groups_work_and_a_forbid_on_the_last_one_holds(pod, key, kind):
    groups = GROUPS[kind]
    token = jwt(kind, groups=groups)
    bind(f"group:ci/{groups[0]}")
    kms, vault = pod(token).client("kms"), Api.from_environment()
    vault.token = vault.ok("PUT", "auth/jwt/login", {"jwt": token})["auth"]["client_token"]
    name = key_name(key)

    def check(is_allowed):
        strongroom("data-key", "--key", name, code=0 if is_allowed else 2, STRONGROOM_TOKEN=token)
        assert vault.send("PUT", f"transit/encrypt/{name}", {"plaintext": ""})[0] == (200 if is_allowed else 403)

    check(is_allowed=True)
    kms.encrypt(KeyId=key, Plaintext=b"data")
    policy = f'forbid(principal in Group::"ci/{groups[-1]}", action, resource);'
    strongroom("policy", "put", "not-the-last", "-", "--key", name, stdin=policy)
    check(is_allowed=False)
    assert error(kms.encrypt, KeyId=key, Plaintext=b"data") == "AccessDenied"


@pytest.mark.usefixtures("role")
def test_a_role_is_audited_in_its_namespace_and_obeys_a_freeze():
    name = f"team-{uuid.uuid4().hex[:8]}"
    strongroom("namespace", "create", name)
    account = json.loads(strongroom("namespace", "show", name, "-o", "json"))["aws_account_id"]
    assume = connect(service="sts").assume_role_with_web_identity
    arguments = {"RoleArn": f"arn:aws:iam::{account}:role/any", "RoleSessionName": "job"}
    assume(WebIdentityToken=jwt("guest"), **arguments)
    assert "service:ci/guest" in strongroom("audit", "search", "--namespace", name, "-o", "json")
    strongroom("namespace", "freeze", name, "--yes")
    assert error(assume, WebIdentityToken=jwt("guest"), **arguments) == "AccessDenied"
