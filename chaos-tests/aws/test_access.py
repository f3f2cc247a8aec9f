"""Signatures, access keys, grants and key policies."""

import datetime
import json
import os
import ssl
import uuid
from unittest import mock

import boto3
import httpx
import hvac
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest

from clients import NATIVE, access_key, connect, error, key_name
from support import CLUSTER, b64, strongroom, wait_until

BODY = b'{"NumberOfBytes": 8}'


def signed(operation="GenerateRandom", body=BODY, headers=None, region="strongroom-1", minutes=0):
    headers = {"X-Amz-Target": f"TrentService.{operation}", "Content-Type": "application/json", **(headers or {})}
    request = AWSRequest("POST", os.environ["AWS_ENDPOINT_URL_KMS"], headers, body)
    now = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=minutes)
    with mock.patch("botocore.auth.get_current_datetime", return_value=now):
        SigV4Auth(boto3.Session().get_credentials(), "kms", region).add_auth(request)
    return dict(request.headers)


def send(headers, body=BODY, http2=False, query=""):
    trust = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
    with httpx.Client(http2=http2, verify=trust, trust_env=False) as client:
        response = client.post(f"{os.environ['AWS_ENDPOINT_URL_KMS']}/{query}", headers=headers, content=body)
    assert response.http_version == ("HTTP/2" if http2 else "HTTP/1.1")
    return response.json()


def outcome(*arguments, **options):
    return send(*arguments, **options).get("__type", "ok").removesuffix("Exception")


@pytest.mark.parametrize("http2", [False, True])
def test_every_signed_part_is_checked(http2):
    good = signed(headers={"X-Amz-Meta-Note": "a   b,  c", "X-Empty": ""})
    assert outcome(good, http2=http2) == "ok"
    assert outcome(good, b'{"NumberOfBytes": 9}', http2=http2) == "InvalidSignature"
    assert outcome(good, http2=http2, query="?a=b") == "InvalidSignature"
    for change in [{"X-Amz-Target": "TrentService.CreateKey"}, {"X-Amz-Meta-Note": "d"}, {"X-Empty": "e"}]:
        assert outcome(good | change, http2=http2) == "InvalidSignature"


def test_bad_signatures():
    assert outcome(signed(minutes=-4)) == "ok"
    assert send(signed(minutes=-6))["message"].startswith("Signature expired")
    assert send(signed(minutes=6))["message"].startswith("Signature not yet current")
    assert outcome(signed(region="us-east-1")) == "InvalidSignature"
    assert "strongroom-1" in send(signed(region="us-east-1"))["message"]
    assert outcome(signed() | {"Host": "localhost"}) == "InvalidSignature"
    assert outcome(signed() | {"Authorization": "AWS4-HMAC-SHA256 Credential=x"}) == "IncompleteSignature"
    assert outcome({"X-Amz-Target": "TrentService.ListKeys"}) == "MissingAuthenticationToken"
    assert outcome(signed("Absent")) == "UnknownOperation"
    assert outcome(signed(body=b"["), b"[") == "Serialization"


def test_a_repeated_create_key_makes_one_key():
    ids = [str(uuid.uuid4()) for _ in range(2)]
    requests = [signed("CreateKey", b"{}", {"amz-sdk-invocation-id": it}) for it in [ids[0], *ids]]
    first, again, other = (send(it, b"{}")["KeyMetadata"]["KeyId"] for it in requests)
    assert first == again != other


def test_access_keys(key):
    created = access_key("--role", "user")
    user = connect(created)
    assert connect(created, "sts").get_caller_identity()["Arn"] == created["arn"]
    user.encrypt(KeyId=key, Plaintext=b"x")
    assert error(user.disable_key, KeyId=key) == "AccessDenied"
    assert error(connect(created | {"secret_access_key": "x" * 40}).list_keys) == "InvalidSignature"
    assert key_name(key) in strongroom("audit", "activity", created["principal"])
    listed = strongroom("access-key", "list")
    assert created["access_key_id"] in listed
    assert created["secret_access_key"] not in listed
    strongroom("access-key", "revoke", created["access_key_id"])
    assert error(user.list_keys) == "UnrecognizedClient"


def test_sessions():
    created = access_key("--role", "user", "--session")
    connect(created).list_keys()
    for token in [None, "wrong"]:
        assert error(connect(created | {"session_token": token}).list_keys) == "UnrecognizedClient"
    brief = connect(access_key("--no-role", "--session", "--ttl", "1s"))
    wait_until("the session has expired", lambda: error(brief.list_keys) == "ExpiredToken")


def test_a_namespace_is_an_account(key):
    strongroom("namespace", "create", "team")
    other = connect(access_key("--role", "officer,user", "--namespace", "team"))
    assert error(other.describe_key, KeyId=key) == "NotFound"
    assert error(other.describe_key, KeyId=key_name(key)) == "NotFound"
    assert other.create_key()["KeyMetadata"]["AWSAccountId"] not in key


def test_a_grant_is_limited_by_its_constraints_and_its_grantor(kms, key):
    middle, last = access_key("--no-role"), access_key("--no-role")
    subset = {"EncryptionContextSubset": {"tenant": "7"}}
    call = {"KeyId": key, "Plaintext": b"x", "EncryptionContext": {"tenant": "7", "row": "1"}}
    assert error(connect(middle).encrypt, **call) == "AccessDenied"
    operations = ["Encrypt", "CreateGrant"]
    first = kms.create_grant(KeyId=key, GranteePrincipal=middle["arn"], Operations=operations, Constraints=subset)
    connect(middle).encrypt(**call)
    assert error(connect(middle).encrypt, **call | {"EncryptionContext": {"tenant": "8"}}) == "AccessDenied"
    assert error(connect(middle).retire_grant, GrantToken=first["GrantToken"]) == "AccessDenied"

    delegate, to_last = connect(middle).create_grant, {"KeyId": key, "GranteePrincipal": last["arn"]}
    assert error(delegate, **to_last, Operations=["Decrypt"], Constraints=subset) == "AccessDenied"
    assert error(delegate, **to_last, Operations=["Encrypt"]) == "AccessDenied"
    delegate(**to_last, Operations=["Encrypt"], Constraints=subset)
    connect(last).encrypt(**call)
    assert last["principal"] in strongroom("who-can", "encrypt", "--key", key_name(key), "-o", "json")
    kms.revoke_grant(KeyId=key, GrantId=first["GrantId"])
    assert error(connect(last).encrypt, **call) == "AccessDenied"


def test_a_grant_ends_with_its_grantor(key):
    grantor, grantee = access_key("--role", "user"), access_key("--no-role")
    connect(grantor).create_grant(KeyId=key, GranteePrincipal=grantee["arn"], Operations=["Encrypt"])
    connect(grantee).encrypt(KeyId=key, Plaintext=b"x")
    strongroom("access-key", "revoke", grantor["id"])
    assert error(connect(grantee).encrypt, KeyId=key, Plaintext=b"x") == "AccessDenied"


def test_a_grant_applies_in_every_protocol(key):
    name, (_, token) = key_name(key), NATIVE.send("POST", "tokens", {"name": "t", "roles": []})
    principal = f"token:{token['id']}"
    transit = hvac.Client(token=token["token"]).secrets.transit

    def native():
        headers = {"Authorization": f"Bearer {token['token']}"}
        return NATIVE.send("POST", f"keys/{name}/encrypt", {"plaintext": b64("x")}, headers)[0]

    grant = strongroom("grant", "create", name, "--grantee", principal, "--operation", "encrypt", "-o", "json")
    assert native() == 200
    transit.encrypt_data(name, b64("x"))
    assert principal in strongroom("grant", "list", "--grantee", principal)
    strongroom("grant", "revoke", name, json.loads(grant)["id"])
    assert native() == 403
    with pytest.raises(hvac.exceptions.Forbidden):
        transit.encrypt_data(name, b64("x"))


def policy(key, *statements, root=True):
    account = {"AWS": f"arn:aws:iam::{key.split(':')[4]}:root"}
    statements = [{"Principal": account, "Action": "kms:*"}] * root + list(statements)
    complete = [{"Effect": "Allow", "Resource": "*"} | it for it in statements]
    return json.dumps({"Version": "2012-10-17", "Statement": complete})


@pytest.mark.parametrize(
    ("condition", "allowed", "denied"),
    [
        ({"StringEquals": {"kms:EncryptionContext:app": 'a"b'}}, {"app": 'a"b'}, {"app": "a"}),
        ({"StringLike": {"kms:EncryptionContext:app": "bill*"}}, {"app": "billing"}, {"x": '","app":"bill'}),
        ({"Null": {"kms:EncryptionContext:app": "false"}}, {"app": ""}, {}),
        ({"ForAllValues:StringEquals": {"kms:EncryptionContextKeys": ["a", "b"]}}, {"a": "1"}, {"a": "1", "c": "1"}),
        ({"StringNotEquals": {"kms:EncryptionContext:app": ["a", "b"]}}, {}, {"app": "b"}),
        ({"StringNotLike": {"kms:EncryptionContext:app": "bill*"}}, {"app": "shop"}, {"app": "billing"}),
        ({"ForAnyValue:StringEquals": {"kms:EncryptionContextKeys": ["a", "b"]}}, {"b": "1", "c": "1"}, {}),
        ({"ForAnyValue:StringNotEquals": {"kms:EncryptionContextKeys": "a"}}, {"a": "1", "c": "1"}, {"a": "1"}),
        ({"ForAllValues:StringNotEquals": {"kms:EncryptionContextKeys": "a"}}, {}, {"a": "1", "c": "1"}),
    ],
)
def test_conditions(kms, key, condition, allowed, denied):
    app = access_key("--no-role")
    text = policy(key, {"Principal": {"AWS": app["arn"]}, "Action": "kms:Encrypt", "Condition": condition})
    kms.put_key_policy(KeyId=key, Policy=text)
    assert json.loads(kms.get_key_policy(KeyId=key)["Policy"]) == json.loads(text)
    connect(app).encrypt(KeyId=key, Plaintext=b"x", EncryptionContext=allowed)
    assert error(connect(app).encrypt, KeyId=key, Plaintext=b"x", EncryptionContext=denied) == "AccessDenied"
    assert error(connect(app).describe_key, KeyId=key) == "AccessDenied"


@pytest.mark.parametrize(
    "case",
    [
        ("Bool", "aws:SecureTransport", "true", True),
        ("Bool", "aws:SecureTransport", False, False),
        ("Bool", "kms:GrantIsForAWSResource", "true", False),
        ("StringEquals", "kms:ViaService", "s3.amazonaws.com", False),
        ("StringNotEquals", "kms:ViaService", "s3.amazonaws.com", True),
        ("StringEquals", "kms:CallerAccount", "ACCOUNT", True),
        ("StringNotEquals", "kms:CallerAccount", "ACCOUNT", False),
        ("StringNotEquals", "kms:KeySpec", "RSA_2048", True),
        ("NotIpAddress", "aws:SourceIp", "127.0.0.0/8", False),
        ("NotIpAddress", "aws:SourceIp", "192.0.2.0/24", True),
        ("ArnEquals", "aws:PrincipalArn", "CALLER", True),
        ("ArnEquals", "aws:PrincipalArn", "OTHER", False),
        ("ArnNotEquals", "aws:PrincipalArn", "CALLER", False),
        ("ArnNotEquals", "aws:PrincipalArn", "OTHER", True),
    ],
)
def test_a_condition_decides_an_allow_and_a_deny(kms, key, case):
    operator, name, value, holds = case
    app, other = access_key("--no-role"), connect(service="sts").get_caller_identity()["Arn"]
    value = {"ACCOUNT": key.split(":")[4], "CALLER": app["arn"], "OTHER": other}.get(value, value)
    allow = {"Principal": {"AWS": app["arn"]}, "Action": "kms:Encrypt"}
    conditional = allow | {"Condition": {operator: {name: value}}}
    for statements, is_allowed in [([conditional], holds), ([allow, conditional | {"Effect": "Deny"}], not holds)]:
        kms.put_key_policy(KeyId=key, Policy=policy(key, *statements))
        if is_allowed:
            connect(app).encrypt(KeyId=key, Plaintext=b"x")
        else:
            assert error(connect(app).encrypt, KeyId=key, Plaintext=b"x") == "AccessDenied"


def test_a_deny_applies_to_the_native_api_too(kms, key):
    local = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
    deny = {"Effect": "Deny", "Principal": "*", "Action": "kms:Encrypt", "Condition": local}
    kms.put_key_policy(KeyId=key, Policy=policy(key, deny))
    assert error(kms.encrypt, KeyId=key, Plaintext=b"x") == "AccessDenied"
    assert NATIVE.send("POST", f"keys/{key_name(key)}/encrypt", {"plaintext": "aGk="})[0] == 403
    kms.put_key_policy(KeyId=key, Policy=policy(key))
    kms.encrypt(KeyId=key, Plaintext=b"x")


def test_a_policy_without_the_account_excludes_roles(kms, key):
    me, user = connect(service="sts").get_caller_identity()["Arn"], access_key("--role", "user")
    lockout = policy(key, {"Principal": {"AWS": me}, "Action": "kms:Encrypt"}, root=False)
    assert error(kms.put_key_policy, KeyId=key, Policy=lockout) == "MalformedPolicyDocument"
    kms.put_key_policy(KeyId=key, Policy=policy(key, {"Principal": {"AWS": me}, "Action": "kms:*"}, root=False))
    kms.encrypt(KeyId=key, Plaintext=b"x")
    assert error(connect(user).encrypt, KeyId=key, Plaintext=b"x") == "AccessDenied"
    stored = json.dumps(NATIVE.ok("GET", f"keys/{key_name(key)}/policies/aws-key-policy-1")["text"])
    assert "decrypt" in stored
    assert "export" not in stored


def test_a_policy_gives_its_author_no_more_rights(key):
    officer, admin = access_key("--role", "officer"), access_key("--role", "admin")
    # A development cluster starts without the privilege-escalation check.
    operator_key = json.loads((CLUSTER / "cluster.json").read_text())["operator_key"]
    strongroom("cluster", "settings", "--minting", "within", "--operator-key", operator_key)
    for author in [officer, admin]:
        text = policy(key, {"Principal": {"AWS": author["arn"]}, "Action": "kms:Decrypt"})
        assert error(connect(author).put_key_policy, KeyId=key, Policy=text) == "AccessDenied"
        assert error(connect(author).create_key, Policy=text) == "AccessDenied"
    connect(officer).create_key(Policy=policy(key))


def test_a_key_administrator_edits_the_policy_but_gains_nothing(kms, key):
    operator_key = json.loads((CLUSTER / "cluster.json").read_text())["operator_key"]
    strongroom("cluster", "settings", "--minting", "within", "--operator-key", operator_key)
    administrator, user = access_key("--no-role"), access_key("--no-role")
    verbs = ["Create", "Describe", "Enable", "List", "Put", "Update", "Revoke", "Disable", "Get", "Delete"]
    actions = [*(f"kms:{verb}*" for verb in verbs), "kms:TagResource", "kms:UntagResource"]
    administers = {"Principal": {"AWS": administrator["arn"]}, "Action": actions}
    uses = {"Principal": {"AWS": user["arn"]}, "Action": "kms:Decrypt"}
    kms.put_key_policy(KeyId=key, Policy=policy(key, administers, uses))

    put = connect(administrator).put_key_policy
    put(KeyId=key, Policy=policy(key, administers, uses))
    for action in ["kms:Decrypt", "kms:ScheduleKeyDeletion"]:
        wider = administers | {"Action": [*actions, action]}
        assert error(put, KeyId=key, Policy=policy(key, wider, uses)) == "AccessDenied"
    narrower = administers | {"Action": ["kms:Put*", "kms:CreateGrant"]}
    put(KeyId=key, Policy=policy(key, narrower))


@pytest.mark.parametrize(
    "change",
    [
        {"Condition": {"StringEquals": {"aws:SourceVpc": "vpc-1"}}},
        {"Condition": {"StringEqualsIgnoreCase": {"kms:KeySpec": "RSA_2048"}}},
        {"Principal": {"Service": "s3.amazonaws.com"}},
        {"Principal": {"AWS": "arn:aws:iam::111122223333:root"}},
        {"NotAction": "kms:Decrypt"},
        {"Action": "s3:GetObject"},
    ],
)
def test_what_cannot_be_translated_is_rejected(kms, key, change):
    text = policy(key, {"Principal": "*", "Action": "kms:Encrypt"} | change)
    assert error(kms.put_key_policy, KeyId=key, Policy=text) == "MalformedPolicyDocument"
