"""Approvals that outlive their target, and what questions about access, the audit log and reports say."""

import hashlib
import json
import os
import subprocess
import time
import uuid

import pytest

import kmip
from generators import CSR, DATA, SPARE_PROFILE, profile
from protocols import Native
from world import MATERIAL, Caller, World, in_days, unique


@pytest.fixture
def world():
    world = World()
    world.actor = Caller(world, ["admin", "officer", "user"])
    yield world
    world.close()


def approved(world, client, operation, fields):
    """Has a request approved, and returns a function that executes the approval."""
    held = client.send(operation, fields)
    assert held.is_held, held.error
    listed = world.cluster.send("list_approvals", {"?state": "pending"}).checked().json["approvals"]
    request = next(request for request in listed if request["id"] in held.error)
    world.approver.send("approve", {"{id}": request["id"], "hash": request["hash"]}).checked()
    return lambda: client.send("execute_approval", {"{id}": request["id"]})


def assert_outdated(execute):
    assert "the target changed" in execute().error


def document(world, operation, fields=None):
    """Returns the JSON and the HTML of a report or a destruction certificate."""
    lines = [json.loads(line) for line in world.cluster.send(operation, fields).checked().raw.splitlines()]
    data, page = ("".join(line.get(part, "") for line in lines) for part in ["json", "html"])
    return json.loads(data)["report"], page


def records(world, **filters):
    query = {f"?{name}": value for name, value in filters.items()}
    return world.cluster.send("search_audit", query | {"?reads": "false"}).checked().json["entries"]


def test_an_approval_does_not_bring_back_a_deleted_profile(world):
    path = profile(world.key("authority"))
    world.add_rule("put_policy")
    change = approved(world, world.actor.native, "put_profile", SPARE_PROFILE | path)
    binding = approved(
        world, world.actor.native, "create_acme_binding", path | {"name": "b", "dns_names": ["a.example"]}
    )
    approved(world, world.actor.native, "put_profile", path | SPARE_PROFILE)().checked()
    world.setup("delete_profile", path)
    assert_outdated(change)
    assert_outdated(binding)
    assert "not_found" in world.root.send("show_profile", path).error


def test_a_child_token_revokes_nothing_beyond_its_profiles(world):
    key = world.key("authority")
    parent_id, parent = world.token("officer")
    created = parent.send("create_token", {"name": "c", "roles": [], "ttl": "10m", "parent": "self"}).checked().json
    child = Native(created["token"], world.name)
    rules = SPARE_PROFILE | profile(key) | {"dns_names": ["*.example"]}
    world.setup("put_profile", rules | {"requesters": [f"token:{parent_id}", f"token:{created['id']}"]})
    order, other = profile(key) | {"csr": CSR}, {"{profile}": "other"}
    world.setup("put_profile", rules | other | {"requesters": [f"token:{parent_id}"]})

    def revoke(issued):
        return child.send("revoke_issued", profile(key) | {"certificate": issued.checked().json["certificate"]})

    revoke(child.send("issue_certificate", order)).checked()
    assert revoke(parent.send("issue_certificate", order | other)).is_denied
    assert revoke(parent.send("create_ca", {"name": "b", "subject": "CN=b", "parent": order["{ca}"]})).is_denied


def test_an_approval_lifts_only_the_freeze_or_revocation_that_it_was_for(world):
    admin = Native(world.setup("create_token", {"name": "ann", "roles": ["admin"]}, world.cluster)["token"], None)
    frozen = {"{ns}": unique("frozen")}
    world.setup("create_namespace", {"name": frozen["{ns}"]})
    ban = {"principal": f"token:{world.token('user')[0]}"}
    world.add_rule("create_binding", is_cluster=True)
    world.setup("freeze_namespace", frozen)
    world.setup("revoke_principal", ban | {"not_before": in_days(10)})
    thaw = approved(world, admin, "thaw_namespace", frozen)
    lift = approved(world, admin, "revoke_principal", ban | {"not_before": in_days(0)})
    approved(world, world.cluster, "thaw_namespace", frozen)().checked()
    world.setup("freeze_namespace", frozen)
    world.setup("revoke_principal", ban | {"not_before": in_days(20)})
    assert_outdated(thaw)
    assert_outdated(lift)


def test_approvers_see_acme_accounts_and_signers_of_intermediates_as_recent_users(world):
    key = world.key("authority")
    account = world.acme_account(key)
    account.finalized_order()
    world.actor.native.send("create_ca", {"name": "b", "subject": "CN=b", "parent": profile(key)["{ca}"]}).checked()
    world.add_rule("schedule_key_destruction")
    held = world.pending(world.actor.native.send("schedule_key_destruction", {"{name}": key.name, "force": True}))
    users = world.setup("show_approval", {"{id}": held["id"]})["key_use"][0]["recent"]["users"]
    assert {user["principal"]: user["uses"] for user in users} == {account.principal: 1, world.actor.principal: 1}


def test_an_approved_secret_ends_when_its_machine_becomes_a_requester(world):
    path, machine = profile(world.key("authority")), Caller(world, [])
    world.add_rule("create_binding")
    secret = approved(world, world.actor.native, "create_machine_secret", {"{machine}": machine.name})
    world.setup("put_profile", path | SPARE_PROFILE | {"requesters": [machine.principal]})
    assert_outdated(secret)


def test_approvers_see_the_key_and_lifetime_of_an_intermediate_from_vault(world):
    fields = {"path": [profile(world.key("parent"))["{ca}"]], "csr": CSR, "permitted_dns_domains": "example"}
    vault = world.actor.vault
    world.add_policy("permit", world.actor, "export_key")
    world.add_rule("export_key")
    held = world.pending(vault.send("Write <name>/root/sign-intermediate", fields))
    assert {"subject", "lifetime", "public key sha256"} <= {parameter["name"] for parameter in held["parameters"]}


def test_an_approval_does_not_pass_to_the_next_machine_of_a_name(world):
    key, path, name = world.key(), profile(world.key("authority")), Caller(world, []).name
    machine = f"machine:{name}"
    world.add_rule("create_binding")
    requests = {
        "create_binding": {"subject": machine, "role": "user"},
        "create_grant": {"{name}": key.name, "grantee": machine, "operations": ["decrypt"]},
        "put_profile": path | SPARE_PROFILE | {"requesters": [machine]},
    }
    executions = [approved(world, world.actor.native, *request) for request in requests.items()]
    world.setup("revoke_machine", {"{machine}": name})
    world.setup("create_machine", {"name": name})
    for execute in executions:
        assert_outdated(execute)


def test_the_report_has_the_owners_of_objects_and_the_signers_of_intermediates(world):
    fetched, officer = world.key("kmip"), Caller(world, ["officer"])
    world.owner.kmip.send("Get", [kmip.text(kmip.IDENTIFIER, fetched.id)]).checked()
    parent = profile(world.key("authority"))["{ca}"]
    officer.native.send("create_ca", {"name": "child", "subject": "CN=b", "parent": parent}).checked()
    rows = document(world, "make_report")[0]["past_access"]["periods"]
    used = {(row["principal"], row["key"], *row["used_actions"]) for row in rows if row["namespace"] == world.name}
    assert {(world.owner.principal, fetched.name, "export_key"), (officer.principal, None, "store_certificate")} <= used


@pytest.mark.parametrize("source", ["profile", "grant"])
def test_a_rule_covers_a_secret_for_a_machine_of_another_namespace(world, source):
    other = World()
    machine = Caller(other, [])
    if source == "profile":
        world.setup(
            "put_profile", profile(world.key("authority")) | SPARE_PROFILE | {"requesters": [machine.principal]}
        )
    else:
        world.setup(
            "create_grant", {"{name}": world.key().name, "grantee": machine.principal, "operations": ["decrypt"]}
        )
    world.add_rule("create_binding")
    assert other.root.send("create_machine_secret", {"{machine}": machine.name}).is_held
    other.close()


def test_one_question_finds_everyone_who_can_read_data(world):
    key = world.key()
    callers = {action: Caller(world, []) for action in ["encrypt", "reencrypt_from", "back_up_key"]}
    for action, caller in callers.items():
        world.add_policy("permit", caller, action)
    plain_id = uuid.UUID(key.id).hex
    for operation, member, column in [("who_can", "subjects", "subject"), ("who_could", "periods", "principal")]:
        for reference in [key.name, key.id, plain_id, f"id:{plain_id}"]:
            rows = world.setup(operation, {"action": "any_decrypt", "key": reference})[member]
            found = {row[column]: row["actions"] for row in rows}
            assert [found.get(caller.principal) for caller in callers.values()] == [
                None,
                ["reencrypt_from"],
                ["back_up_key"],
            ]
        assert "not_found" in world.root.send(operation, {"action": "decrypt", "key": f"id:{'0' * 32}"}).error
        assert "invalid_argument" in world.root.send(operation, {"action": "decrypt,x", "key": key.name}).error


def test_past_access_shows_the_use_of_a_listed_child_token(world):
    key = world.key("authority")
    parent_id, parent = world.token("officer")
    created = parent.send("create_token", {"name": "c", "roles": [], "ttl": "10m", "parent": "self"}).checked().json
    child = Native(created["token"], world.name)
    rules = SPARE_PROFILE | profile(key) | {"dns_names": ["*.example"]}
    world.setup("put_profile", rules | {"requesters": [f"token:{parent_id}", f"token:{created['id']}"]})
    child.send("issue_certificate", profile(key) | {"csr": CSR}).checked()
    rows = world.setup("who_could", {"action": "issue_certificate", "key": key.name})["periods"]
    assert [row["principal"] for row in rows if row["used"]] == [f"token:{created['id']}"]


def test_past_access_lists_the_copy_of_a_token_that_issued(world):
    key = world.key("authority")
    parent_id, parent = world.token("user")
    copy = parent.send("create_token", {"name": "c", "roles": ["user"], "ttl": "10m", "parent": "self"}).checked().json
    rules = SPARE_PROFILE | profile(key) | {"dns_names": ["*.example"]}
    world.setup("put_profile", rules | {"requesters": [f"token:{parent_id}"]})
    Native(copy["token"], world.name).send("issue_certificate", profile(key) | {"csr": CSR}).checked()
    rows = world.setup("who_could", {"action": "issue_certificate", "key": key.name})["periods"]
    assert {row["principal"] for row in rows if row["used"]} == {f"token:{parent_id}", f"token:{copy['id']}"}


def test_explain_names_a_grant(world):
    key, grantee = world.key(), Caller(world, []).principal
    grant = world.setup("create_grant", {"{name}": key.name, "grantee": grantee, "operations": ["decrypt"]})["id"]
    explained = world.setup("explain", {"action": "decrypt", "key": key.name, "principal": grantee})
    assert explained["decision"] == "allow"
    assert [(reason["id"], reason["source"]) for reason in explained["by"]] == [(grant, "grant")]


def test_an_approval_to_list_an_openid_key_ends_when_the_key_changes(world):
    key = world.key("signing")
    world.add_rule("put_policy")
    execute = approved(world, world.actor.native, "put_openid_key", {"{id}": key.id})
    world.setup("rotate_key", {"{name}": key.name})
    assert_outdated(execute)


def test_an_audit_search_shows_names_and_the_key_of_a_policy(world):
    key = world.key()
    text = 'forbid(principal, action == Action::"sign", resource);'
    world.actor.native.send("put_policy_at_key", {"{name}": key.name, "{policy}": "no", "text": text}).checked()
    command = [os.environ["STRONGROOM_BIN"], "audit", "search", "--key", key.name, "--action", "put_policy"]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    assert lines[1].split()[2:] == ["put_policy", key.name, "done", world.actor.name, world.actor.principal]


def test_a_denied_decryption_without_a_key_is_recorded_as_denied(world):
    key, user = world.key(), Caller(world, ["user"])
    assert "cryptographic_failure" in user.native.send("decrypt_any", {"ciphertext": DATA}).error
    text = f'forbid(principal == {user.cedar}, action == Action::"decrypt", resource);'
    world.setup("put_policy_at_key", {"{name}": key.name, "{policy}": "no", "text": text})
    assert "cryptographic_failure" in user.native.send("decrypt_any", {"ciphertext": key.ciphertext}).error
    found = records(world, principal=user.principal, action="decrypt")
    assert sorted((record["outcome"], record["reason"]) for record in found) == [
        ("denied", "forbidden"),
        ("failed", "cryptographic_failure"),
    ]


def test_the_report_lists_an_external_intermediate_as_a_certificate(world):
    fields = profile(world.key("parent")) | {"csr": CSR, "dns_domains": ["example"]}
    world.add_policy("permit", world.actor, "export_key")
    serial = world.actor.native.send("sign_intermediate", fields).checked().json["serial"]
    listed = document(world, "make_report")[0]["records"]["certificates"]
    assert serial in [row["details"]["serial"] for row in listed]


def test_a_rejected_kmip_destroy_has_one_record(world):
    request = [kmip.text(kmip.IDENTIFIER, world.key("kmip").id)]
    other = Caller(world, ["user"])
    assert "revoke it first" in world.owner.kmip.send("Destroy", request).error
    assert other.kmip.send("Destroy", request).is_denied
    for caller, outcome in [(world.owner, "rejected"), (other, "denied")]:
        found = records(world, principal=caller.principal, action="schedule_key_destruction")
        assert [record["outcome"] for record in found] == [outcome]


def test_a_destruction_certificate_names_each_way_back_to_the_material(world):
    client, base, digested = world.owner.kmip, world.key("kmip-hmac"), world.key("kmip-hmac")
    middle = client.create("DeriveKey", kmip.derive(base.id, kmip.HMAC_SHA256, 32))
    derived = client.create("DeriveKey", kmip.derive(middle, kmip.AES, 32))
    client.send("DeleteAttribute", [kmip.text(kmip.IDENTIFIER, derived), kmip.text(0x0A, "Link")]).checked()
    digest = client.send("GetAttributes", [kmip.text(kmip.IDENTIFIER, digested.id), kmip.text(0x0A, "Digest")])
    assert digest.contains(hashlib.sha256(MATERIAL).digest())
    wrapping = world.key("kmip")
    client.send("Get", [kmip.text(kmip.IDENTIFIER, middle), kmip.wrapping(wrapping.id)]).checked()
    assert uuid.UUID(base.id).hex in world.setup("who_could", {"action": "any_decrypt", "key": middle})["warnings"][0]
    world.setup("update_settings", {"min_destruction_after": "1s"})
    for name in [wrapping.name, middle, derived, digested.name]:
        world.setup("schedule_key_destruction", {"{name}": name})
    end = time.monotonic() + 60
    while world.setup("show_key", {"{name}": digested.name})["state"] != "destroyed":
        assert time.monotonic() < end
        time.sleep(0.2)
    certificates = {
        name: document(world, "certify_destruction", {"namespace": world.name, "key": name})[0]
        for name in [wrapping.name, middle, derived, digested.name]
    }
    bases = [(key["name"], key["state"]) for key in certificates[derived]["derived_from"]]
    assert bases == [(middle, "destroyed"), (base.name, "enabled")]
    assert "the cluster can derive this key again" in " ".join(certificates[derived]["summary"])
    assert [certificates[name]["exports"] for name in [middle, wrapping.name]] == [1, 0]
    assert len(certificates[middle]["records"]["derivations"]) == 1
    assert [record["action"] for record in certificates[digested.name]["records"]["exports"]] == ["show_digest"]
    assert "Its material was imported" in " ".join(certificates[digested.name]["summary"])


def test_the_report_has_certificates_their_requesters_software_tokens_and_expiries(world):
    authority, expiring, protected, imported = map(world.key, ["authority", "expiring", "expiring", "pending"])
    serial = world.actor.native.send("issue_certificate", profile(authority) | {"csr": CSR}).checked().json["serial"]
    account = world.acme_account(authority)
    account.finalized_order()
    world.setup("update_key", {"{name}": expiring.name, "deletion_protection": False})
    expiry = {"{name}": imported.name, "material_expires_at": in_days(2)}
    world.setup("import_key", expiry | world.import_fields(imported))
    report, page = document(world, "make_report")

    def own(rows):
        return [row for row in rows if row.get("namespace") == world.name]

    issued = [row for row in own(report["records"]["certificates"]) if row["action"] == "issue_certificate"]
    assert [row["principal"] for row in issued] == [world.actor.principal, account.principal]
    assert serial in page
    assert [row["requesters"] for row in own(report["access"]["profiles"])] == [[world.actor.principal]]
    assert [row["principal"] for row in own(report["access"]["acme_bindings"])] == [account.principal]
    past = {
        row["principal"]: row["used"] for row in own(report["past_access"]["periods"]) if row["key"] == authority.name
    }
    assert past == {world.actor.principal: True, account.principal: True}
    assert not any(
        "sign_certificate" in row["used_actions"] for row in own(report["past_access"]["periods"]) if not row["key"]
    )
    doomed = {row["name"]: (row["version"], row["by_expiry"]) for row in own(report["scheduled_for_destruction"])}
    assert doomed == {expiring.name: (None, True), imported.name: (1, True)}, protected
    assert [hsm["protection"] for hsm in report["cluster"]["hsms"]] == ["software"]
    assert "The KEK is in a software token" in page


def test_lowering_the_clusters_unused_period_needs_approval(world):
    world.add_rule("update_key", is_cluster=True)
    for period in ["1d", "2d", "2d"]:
        world.cluster.send("update_settings", {"destruction_unused_for": period}).checked()
    for others in [{}, {"minting": "open"}, {"serve_on": "any"}, {"backup_before_use": False}]:
        assert world.cluster.send("update_settings", others | {"destruction_unused_for": "1d"}).is_held
    approved(world, world.cluster, "update_settings", {"destruction_unused_for": None})().checked()


def test_a_search_by_key_id_finds_its_policies(world):
    key, other = world.key(), world.key()
    path = {"{name}": key.name, "{policy}": "p"}
    world.setup("put_policy_at_key", path | {"text": 'forbid(principal, action == Action::"sign", resource);'})
    world.setup("delete_policy_at_key", path)
    for action in ["put_policy", "delete_policy"]:
        assert len(records(world, key=uuid.UUID(key.id).hex, action=action)) == 1
        assert not records(world, key=uuid.UUID(other.id).hex, action=action)


def test_vault_exports_a_staged_version(world):
    vault, name = world.actor.vault, unique("staged")
    world.add_policy("permit", world.actor, "export_key")
    vault.send("Write transit/keys/<name>", {"path": [name], "exportable": True}).checked()
    command = [os.environ["STRONGROOM_BIN"], "key", "rotate", name, "--stage", "--namespace", world.name]
    subprocess.run(command, capture_output=True, check=True)
    exported = vault.send("Read transit/export", {"path": ["encryption-key", name]}).checked()
    assert sorted(exported.json["data"]["keys"]) == ["1", "2"]
