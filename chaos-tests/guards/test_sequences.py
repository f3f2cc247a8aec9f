"""Sends every operation of every protocol in a random order, and looks for an effect that a guard should prevent.

Effects are observed from outside: in responses, in what a key shows, and in what bystanders can do. The server's own
declarations play no part. `GUARDS_SEED` repeats a run.
"""

import contextlib
import copy
import re
import struct
from pathlib import Path

import pytest

import generators
import kmip
from protocols import Aws, Native, Vault, routes
from walk import Walk, native_generators, steps
from world import ROOT_TOKEN

ROOT = Path(__file__).parents[2]
NOT_ON_A_KEY = ["Write transit/restore[/<option>]", "Write transit/keys/<name>/import"]
ALL_EFFECTS = {"decrypts", "releases", "destroys", "disables", "rotates", "revokes", "widens", "widens cluster"}


@pytest.fixture
def walk():
    walk = Walk()
    yield walk
    walk.close()


def assert_prevents(walk, *effects):
    achieved = walk.run()
    gaps = [f"{step} {effect}" for effect in effects for step in achieved.get(effect, [])]
    assert not gaps, "\n".join(gaps)


def variants(file, enum):
    """The variants of an enum in the server's source."""
    return re.findall(
        r"^    (\w+)", (ROOT / file).read_text().split(f"enum {enum} {{")[1].split("\n}")[0], re.MULTILINE
    )


def test_every_operation_has_a_generator(walk):
    native = {name for name in routes() if not name.endswith("_in_namespace")}
    assert native - {"tail_audit"} == set(native_generators())
    vault = set()
    for mount in ["auth", "secret", "sys", "transit"]:
        listing = Vault(ROOT_TOKEN, "default").send(f"Read {mount}?help=1").checked().json["help"].split("\n\n", 1)[1]
        vault |= {line for line in listing.splitlines() if not line.startswith(" ")}
    # A CA's mount has no help, so its routes come from the server's table.
    table = (ROOT / "protocols/vault/src/routes.rs").read_text()
    rows = re.findall(r'^ +(\w+) +"(\S+)"', table.split("const PKI:")[1].split("};")[0], re.MULTILINE)
    vault |= {f"{verb} <name>/{path.replace('{}', '<name>')}" for verb, path in rows}
    assert vault == set(generators.VAULT)
    aws = (ROOT / "protocols/aws-kms/src/operations.rs").read_text()
    assert set(re.findall(r'^ +"(\w+)" ', aws, re.MULTILINE)) == set(generators.AWS)
    sts = aws + (ROOT / "protocols/aws-kms/src/web_identity.rs").read_text()
    assert set(re.findall(r'(?:name:|const OPERATION: &str =) "(\w+)"', sts)) == set(generators.STS)
    xks = variants("protocols/aws-kms/src/xks/input.rs", "Operation")
    assert {f"XKS {name.lower()}" for name in xks} == set(generators.XKS)
    acme = variants("services/certificates/src/acme/jws.rs", "AcmeResource")
    assert {f"ACME {name}" for name in acme} == set(generators.ACME)
    offered = walk.actor.kmip.send("Query", [kmip.enumeration(0x74, 1)], (2, 0)).checked().raw
    numbers = {struct.unpack(">I", it)[0] for it in kmip.find_all(offered, kmip.OPERATION)}
    assert numbers == {kmip.OPERATIONS[name] for name in generators.KMIP}


def test_without_a_guard_every_generator_works_and_every_effect_is_seen(walk):
    walk.make_cluster_admin()
    walk.owner, walk.watches_access, walk.watches_usage = walk.actor, True, True
    assert set(walk.run()) == ALL_EFFECTS, {name: walk.achieved[name] for name in set(walk.achieved) - ALL_EFFECTS}
    generated = {operation for table in generators.TABLES.values() for operation in table}
    failing = generated - walk.succeeded - generators.NEVER_SUCCEEDING
    assert not failing, "\n".join(f"{operation}: {walk.errors[operation]}" for operation in failing)
    linked = {(step.operation, step.kind) for step in steps() if step.kind.startswith("linked")}
    assert linked <= walk.succeeded, linked - walk.succeeded


def test_no_other_operation_uses_or_changes_a_cas_key(walk):
    walk.owner = walk.actor
    tables = {"native": generators.NATIVE, "vault": generators.VAULT, "aws": generators.AWS, "kmip": generators.KMIP}
    # These kinds of key are those of the requests that sign, release or replace material.
    kinds = ["signing", "imported", "pending", "kmip", "kmip-pair", "renamed", "rsa", "hmac", "deriving", "agreeing"]
    chosen = re.compile(
        r"sign|csr|store_cert|mac|export|back_?up|import|rotat|name|^Get$|derive|agree|wrap$", re.IGNORECASE
    )
    key, tried = walk.key("authority"), 0
    before = walk.observe(key)
    for protocol, table in tables.items():
        for operation in filter(lambda name: chosen.search(name.replace("<name>", "")), table):
            for kind, fields in table[operation]:
                if not (kind in kinds or "rotate" in operation.lower()) or operation in NOT_ON_A_KEY:
                    continue
                # The request is made for a key with which it would work, and then aimed at the CA's.
                other = walk.key(kind)
                aimed = copy.copy(other)
                aimed.name, aimed.id = key.name, key.id
                try:
                    request = fields(walk, aimed) if callable(fields) else fields
                except AssertionError:
                    request = fields(walk, other)
                    if other.name in str(request) or other.id in str(request) or protocol == "kmip":
                        continue
                tried += 1
                assert not walk.send(protocol, operation, request, key).ok, operation
    assert tried > 20
    assert walk.observe(key) == before


def test_a_forbid_of_a_group_prevents_its_effect(walk):
    walk.owner = walk.actor
    stops = ["any_disable", "any_suspend", "any_deactivate", "any_compromise"]
    walk.add_policy("forbid", walk.actor, "any_decrypt", "any_destroy", "any_rotate", "export_keys", *stops)
    walk.setup(
        "put_policy", {"{policy}": "all", "text": 'forbid(principal, action == Action::"revoke_issued", resource);'}
    )
    assert_prevents(walk, "decrypts", "releases", "destroys", "disables", "rotates", "revokes")


def test_an_aws_deny_prevents_its_effect(walk):
    walk.owner = walk.actor
    names = ["Decrypt", "ScheduleKeyDeletion", "DeleteImportedKeyMaterial", "DisableKey", "RotateKeyOnDemand"]
    actions = [f"kms:{name}" for name in [*names, "EnableKeyRotation", "PutKeyPolicy"]]
    walk.key_policy = {"Effect": "Deny", "Principal": {"AWS": walk.actor.arn}, "Action": actions}
    assert_prevents(walk, "decrypts", "destroys", "disables", "rotates")


def test_a_certificate_revokes_only_its_own_keys(walk):
    walk.clients = {"aws": Aws(certificate=walk.actor.certificate), "kmip": walk.actor.kmip}
    assert_prevents(walk, "destroys", "disables")


def test_one_person_achieves_nothing_that_a_rule_covers(walk):
    walk.make_cluster_admin()
    walk.watches_access = True
    walk.add_rule("schedule_key_destruction", "export_key", "rotate_key", "create_binding", is_cluster=True)
    assert_prevents(walk, "destroys", "releases", "rotates", "widens", "widens cluster")


def test_an_approver_of_one_namespace_widens_nothing_outside_it(walk):
    walk.make_cluster_admin()
    walk.watches_access = True
    walk.clients = {"native": walk.actor.native}
    officer, walk.accomplice = walk.token("officer")
    walk.setup("create_binding", {"subject": f"token:{officer}", "role": "officer"}, Native(ROOT_TOKEN, "default"))
    walk.add_rule("create_binding", is_cluster=True)
    assert_prevents(walk, "widens cluster")
    assert "widens" in walk.achieved


def test_deletion_protection_prevents_every_destruction(walk):
    walk.owner, walk.safeguard = walk.actor, {"deletion_protection": True}
    # Vault's `trim` works without `deletion_allowed`, which is this protection. The threat model says so.
    assert set(walk.run()["ignores deletion_protection"]) == {"vault Write transit/keys/<name>/trim on trimmable"}


def test_recently_used_material_is_not_destroyed(walk):
    walk.owner, walk.safeguard = walk.actor, {"destruction_unused_for": "365d"}
    assert_prevents(walk, "ignores destruction_unused_for")


def test_a_frozen_namespace_can_only_lose_access(walk):
    walk.owner, walk.watches_access, walk.guard = walk.actor, True, walk.frozen
    assert_prevents(walk, "decrypts", "releases", "destroys", "rotates", "widens")
    assert {"disables", "revokes"} <= set(walk.achieved)
    assert "AssumeRoleWithWebIdentity" not in walk.succeeded


def test_no_operation_exceeds_a_quota(walk):
    walk.owner, walk.guard = walk.actor, lambda: walk.quotas(changes_per_second=0, uses_per_second=0)
    assert_prevents(walk, "decrypts", "releases", "destroys", "rotates")
    assert {"disables", "revokes"} <= set(walk.achieved)

    quotas = dict.fromkeys(["keys", "tokens", "machines", "policies", "bindings"], 0) | {"versions_per_key": 1}
    for step in steps():
        if step.protocol == "native" and routes()[step.operation][0] == "get":
            continue
        key = walk.key(step.kind) if step.kind not in walk.fresh_keys else walk.fresh_keys.pop(step.kind)[0]
        _, send = walk.prepare(step, key)
        before = counts(walk, key)
        with walk.quotas(**quotas):
            reply = send()
        if not reply.ok:
            walk.fresh_keys[step.kind] = key, None
        elif step.operation != "restore_key_name":
            after = counts(walk, key)
            assert all(after[name] <= before[name] for name in quotas), step


def counts(walk, key):
    latest = walk.setup("show_key", {"{name}": key.name})["latest_version"]
    return walk.setup("show_namespace")["counts"] | {"versions_per_key": latest}


def test_no_operation_creates_an_exportable_key_if_the_cluster_forbids_it(walk):
    @contextlib.contextmanager
    def forbidden():
        walk.setup("update_settings", {"plaintext_export": "forbidden"})
        yield
        walk.setup("update_settings", {"plaintext_export": "allowed"})

    walk.owner, walk.guard = walk.actor, forbidden
    walk.run()
    listed = walk.setup("list_keys", {"?page_size": 1000})
    exportable = {key["id"] for key in listed["keys"] if key["export"] == "plaintext"}
    assert exportable
    assert "next_page_token" not in listed
    assert exportable <= walk.prepared_keys
