"""Each test is a way in which release 0.3 let a caller around a guard."""

import json
import re
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

import kmip
from generators import DATA, with_own_iv
from protocols import CA, Aws, Native, Vault, b64
from world import IV, PLAINTEXT, ROOT_TOKEN, Caller, World, in_days, unique


@pytest.fixture
def world():
    world = World()
    yield world
    world.close()


def deny(world, key, caller, action):
    world.put_document(key, {"Effect": "Deny", "Principal": {"AWS": caller.arn}, "Action": action}).checked()


def on(key, **fields):
    return {"{name}": key.name, "{version}": 1} | fields


def assert_malformed(reply, reason):
    assert "MalformedPolicyDocumentException" in reply.error
    assert reason in reply.error


def peak_memory_mib():
    node = json.loads(Path(CA).with_name("cluster.json").read_text())["nodes"][0]
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node['pid']}/status").read_text())[1]) // 1024


def test_a_policy_that_grows_in_translation_is_rejected_early(world):
    before = peak_memory_mib()
    names = {"ForAllValues:StringEquals": {"kms:EncryptionContextKeys": [f"n{number}" for number in range(300)]}}
    policy = world.document({"Principal": {"AWS": ["*"] * 4000}, "Action": "kms:*", "Condition": names})
    stranger = Aws({"access_key_id": world.aws.credentials.access_key, "secret_access_key": "wrong"})
    assert "InvalidSignatureException" in stranger.send("CreateKey", {"Policy": policy}).error
    assert "LimitExceededException" in world.aws.send("CreateKey", {"Policy": policy}).error
    # A complete translation takes more than 2 GiB.
    assert peak_memory_mib() - before < 200


@pytest.mark.parametrize("action", ["kms:Decrypt", "kms:*"])
def test_a_deny_of_decrypt_covers_unwrap(world, action):
    key, user = world.key("rsa"), Caller(world, ["user"])
    assert user.native.send("unwrap", on(key, wrapped=key.ciphertext)).contains(PLAINTEXT)
    deny(world, key, user, action)
    assert user.native.send("unwrap", on(key, wrapped=key.ciphertext)).is_denied


def test_a_producer_that_may_not_decrypt_keeps_working(world):
    key, user = world.key(), Caller(world, ["user"])
    deny(world, key, user, "kms:Decrypt")
    world.add_policy("forbid", user, "any_decrypt")
    user.native.send("encrypt", on(key, plaintext=DATA)).checked()
    user.native.send("make_data_key", on(key, bits=256)).checked()
    user.aws.send("GenerateDataKey", {"KeyId": key.id, "KeySpec": "AES_256"}).checked()


@pytest.mark.parametrize(
    ("action", "operation", "fields"),
    [
        ("kms:ScheduleKeyDeletion", "schedule_version_destruction", {}),
        ("kms:ScheduleKeyDeletion", "update_key", {"deletion_protection": False}),
        ("kms:DisableKey", "disable_version", {}),
        ("kms:*", "compromise_key", {"reason": "a test"}),
    ],
)
def test_a_deny_covers_other_routes_to_its_effect(world, action, operation, fields):
    kind = "expiring" if operation == "update_key" else "plain"
    key, officer = world.key(kind), Caller(world, ["officer"])
    deny(world, key, officer, action)
    assert officer.native.send(operation, on(key, **fields)).is_denied
    officer.native.send(operation, on(world.key(kind), **fields)).checked()


def test_a_deny_of_deletion_covers_trim(world):
    key, officer = world.key("trimmable"), Caller(world, ["officer"])
    deny(world, key, officer, "kms:ScheduleKeyDeletion")
    fields = {"path": [key.name], "min_available_version": 2}
    assert officer.vault.send("Write transit/keys/<name>/trim", fields).is_denied


def test_a_data_key_for_a_recipient_counts_as_plaintext(world):
    key, user = world.key(), Caller(world, ["user"])
    sealed = on(key, bits=256, recipient=b64(X25519PrivateKey.generate().public_key().public_bytes_raw()))
    user.native.send("make_data_key", sealed).checked()
    deny(world, key, user, ["kms:GenerateDataKey", "kms:Decrypt"])
    assert user.native.send("make_data_key", sealed).is_denied
    user.native.send("make_data_key", on(key, bits=256, wrapped_only=True)).checked()


def test_a_repeated_member_of_a_key_policy_is_rejected(world):
    policy = world.document().replace('"Effect"', '"Effect": "Deny", "Effect"')
    assert_malformed(world.aws.send("CreateKey", {"Policy": policy}), "Effect is repeated")


@pytest.mark.parametrize("operation", ["DisableKey", "ScheduleKeyDeletion"])
def test_a_certificate_keeps_its_restrictions_on_the_aws_port(world, operation):
    other = Aws(certificate=Caller(world, ["officer", "user"]).certificate)
    for kind in ["plain", "kmip"]:
        assert other.send(operation, {"KeyId": world.key(kind).id}).is_denied
    Aws(certificate=world.owner.certificate).send(operation, {"KeyId": world.key("kmip").id}).checked()


def test_derived_lengths_cannot_reveal_a_key_byte_by_byte(world):
    base, other = world.key("kmip-hmac"), Caller(world, ["officer", "user"]).kmip
    for length in [1, 15, 17]:
        assert other.send("DeriveKey", kmip.derive(base.id, None, length, kmip.UNEXTRACTABLE)).is_denied
    other.send("DeriveKey", kmip.derive(base.id, kmip.AES, 32, kmip.UNEXTRACTABLE)).checked()


def test_removing_the_protection_of_an_expiring_key_waits(world):
    key, plain, officer = world.key("expiring"), world.key(), Caller(world, ["officer"])
    world.setup("update_key", on(plain, deletion_protection=True))
    world.add_rule("schedule_key_destruction")
    assert officer.native.send("update_key", on(key, deletion_protection=False)).is_held
    held = officer.vault.send("Write transit/keys/<name>/config", {"path": [key.name], "deletion_allowed": True})
    assert held.is_held
    details = world.pending(held)["request"]["details"]
    assert details["effects"] == "destroy, remove_safeguard"
    assert details["key_expires_at"] == world.setup("show_key", on(key))["expires_at"]
    assert world.setup("show_key", on(key))["deletion_protection"]
    officer.native.send("update_key", on(plain, deletion_protection=False)).checked()


def test_a_cluster_wide_token_needs_a_cluster_wide_approver(world):
    officer_id, officer = world.token("officer")
    world.setup("create_binding", {"subject": f"token:{officer_id}", "role": "officer"}, Native(ROOT_TOKEN, "default"))
    world.add_rule("create_binding", is_cluster=True)
    fields = {"name": unique("admin"), "roles": ["admin", "operator"]}
    held = world.cluster.send("create_token", fields)
    assert held.is_held
    assert not world.approve(officer, held).ok
    assert world.cluster.send("create_token", fields).is_held
    world.approve(world.approver, held).checked()
    world.cluster.send("create_token", fields).checked()


def test_ending_a_ban_waits_but_a_revocation_does_not(world):
    principal = {"principal": Caller(world, ["user"]).principal}
    world.add_rule("create_binding", is_cluster=True)
    world.cluster.send("revoke_principal", principal | {"not_before": in_days(365)}).checked()
    assert world.cluster.send("revoke_principal", principal | {"not_before": in_days(0)}).is_held
    world.cluster.send("revoke_principal", principal | {"not_before": in_days(400)}).checked()


def test_a_rule_for_export_covers_a_certificate_for_an_owner(world):
    world.key("kmip")
    world.add_rule("export_keys")
    assert world.root.send("register_certificate", {"name": "new", "principal": world.owner.principal}).is_held
    world.root.send("register_certificate", {"name": "new", "roles": ["user"]}).checked()


def test_choosing_the_iv_does_not_get_around_a_forbid_of_decryption(world):
    key, user = world.key("kmip"), Caller(world, ["user"])
    again = on(key, mode="ctr", iv=b64(IV), plaintext=key.ciphertext)
    assert user.native.send("raw_encrypt", again).contains(PLAINTEXT)
    world.add_policy("forbid", user, "any_decrypt")
    assert user.native.send("raw_encrypt", again).is_denied
    assert user.native.send("raw_encrypt", again | {"mode": "gcm", "iv": b64(IV[:12])}).is_denied
    assert user.native.send("raw_encrypt", again | {"mode": "cbc"}).is_denied
    assert user.kmip.send("Encrypt", with_own_iv(world, key)).is_denied
    user.native.send("raw_encrypt", on(key, mode="gcm", plaintext=DATA)).checked()


def test_choosing_the_iv_needs_more_than_a_grant_or_a_permission_for_one_aad(world):
    key, grantee, tenant = world.key("kmip"), Caller(world, []), Caller(world, [])
    chosen = on(key, mode="cbc", iv=b64(IV), plaintext=DATA)
    world.setup("create_grant", on(key, grantee=grantee.principal, operations=["encrypt"]))
    assert grantee.native.send("raw_encrypt", chosen).is_denied
    world.setup("create_grant", on(key, grantee=grantee.principal, operations=["decrypt"]))
    grantee.native.send("raw_encrypt", chosen).checked()
    constraints = {"aad_pairs_include": {"tenant": "7"}}
    world.setup(
        "create_grant", on(key, grantee=tenant.principal, operations=["encrypt", "decrypt"], constraints=constraints)
    )
    own = on(key, mode="gcm", aad=b64(b'{"tenant":"7"}'), plaintext=DATA)
    tenant.native.send("raw_encrypt", own).checked()
    assert tenant.native.send("raw_encrypt", own | {"iv": b64(IV[:12])}).is_denied


def test_a_denial_names_the_forbidden_effect(world):
    key, officer = world.key(), Caller(world, ["officer"])
    world.add_policy("forbid", officer, "any_disable")
    for fields in [{"decrypt_from": 2}, {"policy_only": True}]:
        assert "the effect `disable`" in officer.native.send("update_key", on(key, **fields)).error


def test_a_date_that_passes_during_the_request_does_not_get_around_a_forbid(world):
    key, officer = world.key(), Caller(world, ["officer"])
    world.add_policy("forbid", officer, "any_deactivate")
    for step in range(200):
        soon = (datetime.now(UTC) + timedelta(microseconds=100 * step)).isoformat(timespec="milliseconds")
        assert not officer.native.send("update_key", on(key, deactivate_at=soon)).ok


def test_a_key_policy_that_omits_one_read_denies_only_that(world):
    key, officer = world.key(), Caller(world, ["officer"])
    actions = [f"kms:{letter}*" for letter in "CDEILPRSTUV"] + ["kms:Generate*", "kms:GetP*", "kms:GetKeyPolicy"]
    root = {"Principal": {"AWS": world.account}, "Action": actions}
    world.put_document(key, root, root=False).checked()
    officer.aws.send("DescribeKey", {"KeyId": key.id}).checked()
    assert officer.aws.send("GetKeyRotationStatus", {"KeyId": key.id}).is_denied


def test_approvers_can_tell_similar_requests_apart(world):
    key, wrapping, imported = world.key("kmip"), world.key("kmip"), world.key("imported")
    world.setup("import_key", on(imported, new_version=True) | world.import_fields(imported, bytes(32)))
    caller = Caller(world, ["admin", "officer", "user"])
    world.add_policy("permit", caller, "export_keys")
    clients = caller.kmip, caller.vault, caller.aws
    world.add_rule("export_keys", "create_grant")
    get, export = [kmip.text(kmip.IDENTIFIER, key.id)], "Read transit/export/<name>/<name>[/<option>]"
    grant = {"KeyId": key.id, "GranteePrincipal": world.owner.arn, "Operations": ["Decrypt"]}
    for client, operation, fields, shown in [
        (0, "Get", get, "plaintext"),
        (0, "Get", [*get, kmip.wrapping(wrapping.id)], wrapping.name),
        *((1, export, {"path": ["encryption-key", imported.name, it]}, f'"version": "{it}"') for it in "12"),
        *(
            (2, "CreateGrant", grant | {"Constraints": {"EncryptionContextEquals": {"tenant": it}}}, it)
            for it in ["first-tenant", "second-tenant"]
        ),
    ]:
        held = clients[client].send(operation, fields)
        assert held.is_held, held.error
        assert shown in json.dumps(world.pending(held)["request"])


def test_a_forbidden_request_is_recorded_once_as_denied(world):
    key, auditor = world.key("expiring"), Caller(world, ["auditor"])
    assert auditor.vault.send("Read transit/backup/<name>", {"path": [key.name]}).is_denied
    assert auditor.aws.send("ScheduleKeyDeletion", {"KeyId": key.id}).is_denied
    # A denial does not wait for its record.
    deadline, records = time.monotonic() + 30, []
    while len(records) < 2 and time.monotonic() < deadline:
        found = world.setup("search_audit", {"?principal": auditor.principal})["entries"]
        records = [it for it in found if it.get("reason") == "forbidden"]
    assert [it["outcome"] for it in records] == ["denied", "denied"]


def test_the_history_of_a_key_shows_changes_to_its_access(world):
    key = world.key()
    grant = world.setup("create_grant", on(key, grantee=world.owner.principal, operations=["encrypt"]))
    world.setup("revoke_grant", on(key) | {"{id}": grant["id"]})
    deny(world, key, world.owner, "kms:Decrypt")
    found = world.setup("search_audit", {"?key": key.name, "?outcome": "done"})["entries"]
    assert {"create_grant", "revoke_grant", "put_policy"} <= {it["action"] for it in found}


def test_trim_is_the_exception_to_deletion_protection_but_waits_for_approval(world):
    key, officer = world.key("trimmable"), Caller(world, ["officer"])
    world.setup("update_key", on(key, deletion_protection=True))
    trim = "Write transit/keys/<name>/trim", {"path": [key.name], "min_available_version": 2}
    vault = officer.vault
    world.add_rule("schedule_key_destruction")
    held = vault.send(*trim)
    assert held.is_held
    world.approve(world.approver, held).checked()
    vault.send(*trim).checked()


def test_a_deny_binds_an_admin(world):
    key, admin = world.key(), Caller(world, ["admin", "officer", "user"])
    deny(world, key, admin, "kms:*")
    assert admin.aws.send("PutKeyPolicy", {"KeyId": key.id, "Policy": world.document()}).is_denied
    assert admin.native.send(
        "put_policy_at_key", on(key, text="permit(principal, action, resource);") | {"{policy}": "p"}
    ).is_denied
    assert admin.native.send("delete_policy_at_key", on(key) | {"{policy}": "aws-key-policy"}).is_denied
    assert admin.aws.send("Decrypt", {"CiphertextBlob": key.ciphertext}).is_denied


def test_without_the_root_statement_roles_change_nothing(world):
    key, officer, named = world.key(), Caller(world, ["admin", "officer"]), Caller(world, [])
    grant = world.setup("create_grant", on(key, grantee=officer.principal, operations=["encrypt"]))["id"]
    world.put_document(key, {"Principal": {"AWS": named.arn}, "Action": "kms:*"}, root=False).checked()
    for operation, fields in [
        ("DescribeKey", {}),
        ("DisableKey", {}),
        ("RevokeGrant", {"GrantId": grant}),
        ("PutKeyPolicy", {"Policy": world.document()}),
    ]:
        assert officer.aws.send(operation, {"KeyId": key.id} | fields).is_denied, operation
        named.aws.send(operation, {"KeyId": key.id} | fields).checked()


def test_a_key_policy_for_an_unknown_principal_is_rejected(world):
    mistyped = f"arn:aws:iam::{world.account}:user/machine:{'0' * 32}"
    statement = {"Effect": "Deny", "Principal": {"AWS": mistyped}, "Action": "kms:Decrypt"}
    assert_malformed(world.put_document(world.key(), statement), "invalid principals")
    assert_malformed(world.aws.send("CreateKey", {"Policy": world.document(statement)}), "invalid principals")


def test_a_deny_of_one_update_denies_no_other(world):
    key, officer = world.key(), Caller(world, ["officer"])
    deny(world, key, officer, ["kms:DisableKeyRotation", "kms:DeleteAlias"])
    alias = {"AliasName": unique("alias/a")}
    officer.aws.send("EnableKeyRotation", {"KeyId": key.id}).checked()
    officer.aws.send("CreateAlias", alias | {"TargetKeyId": key.id}).checked()
    officer.aws.send("TagResource", {"KeyId": key.id, "Tags": [{"TagKey": "a", "TagValue": "b"}]}).checked()
    assert officer.aws.send("DisableKeyRotation", {"KeyId": key.id}).is_denied
    assert officer.aws.send("DeleteAlias", alias).is_denied
    assert officer.native.send("update_key", on(key, rotation=None)).is_denied


def test_destroying_an_object_twice_says_so(world):
    destroy = "Destroy", [kmip.text(kmip.IDENTIFIER, world.key("kmip-revoked").id)]
    world.owner.kmip.send(*destroy).checked()
    assert "already destroyed" in world.owner.kmip.send(*destroy).error


def test_vault_does_not_call_an_unextractable_object_exportable(world):
    key = world.key("kmip")
    config = "Write transit/keys/<name>/config", {"path": [key.name], "exportable": True}
    Vault(ROOT_TOKEN, world.name).send(*config).checked()
    world.owner.kmip.send("ModifyAttribute", [kmip.text(kmip.IDENTIFIER, key.id), kmip.UNEXTRACTABLE]).checked()
    assert "exportable can only be set" in Vault(ROOT_TOKEN, world.name).send(*config).error
