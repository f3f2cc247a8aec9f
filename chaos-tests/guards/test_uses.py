"""Sends every use of a key, in every protocol, against every guard that must stop it.

The same request is sent again without the guard, which shows that the guard was the cause. Three checks from outside
follow each successful use: it is counted, it is in the audit log, and past access lists its principal.
"""

import base64
import contextlib
import re
from pathlib import Path

import pytest

import generators
from protocols import b64
from walk import Step, Walk, uses
from world import PLAINTEXT, Caller, Key, unique

ROOT = Path(__file__).parents[2]


@contextlib.contextmanager
def requests_around(walk, before, after, fields):
    """`before` and `after` are lists of operations, each with its own fields."""
    for operation, own in before:
        walk.setup(operation, fields | own)
    yield
    for operation, own in after:
        walk.setup(operation, fields | own)


def on_key(before, after):
    return lambda walk, key, _: requests_around(walk, before, after, {"{name}": key.name})


def setting(name, value, default=None):
    return on_key([("update_key", {name: value})], [("update_key", {name: default})])


def forbid(walk, key, principal):
    actions = 'Action::"use_keys", Action::"export_keys", Action::"any_sign"'
    text = f'forbid(principal == Service::"{principal.replace(":", "/")}", action in [{actions}], resource);'
    guard = on_key([("put_policy", {"{policy}": "no", "text": text})], [("delete_policy", {"{policy}": "no"})])
    return guard(walk, key, principal)


@contextlib.contextmanager
def aws_deny(walk, key, principal):
    arn = f"arn:aws:iam::{walk.account}:user/{principal}"
    walk.put_document(key, {"Effect": "Deny", "Principal": {"AWS": arn}, "Action": "kms:*"}).checked()
    yield
    walk.put_document(key).checked()


def policy_only(walk, key, principal):
    text = f'permit(principal == {walk.root_cedar}, action == Action::"update_key", resource);'
    walk.setup("put_policy_at_key", {"{name}": key.name, "{policy}": "root", "text": text})
    return setting("policy_only", value=True, default=False)(walk, key, principal)


def quota(walk, *_):
    return walk.quotas(uses_per_second=0)


ENABLE = ("enable_key", {})
# The guards that stop every use, and can be lifted.
GUARDS = {
    "forbid": forbid,
    "AWS Deny": aws_deny,
    "policy_only": policy_only,
    "frozen": lambda walk, *_: walk.frozen(),
    "uses_per_second": quota,
    "disabled": on_key([("disable_key", {})], [ENABLE]),
    "destruction_scheduled": on_key(
        [("schedule_key_destruction", {"force": True})], [("cancel_key_destruction", {}), ENABLE]
    ),
}
# These stop only the uses that protect new data.
PROTECTION_GUARDS = {
    "suspended": on_key([("suspend_key", {})], [ENABLE]),
    "limits": setting("limits", {"uses": 1}),
}
FINAL_STATES = {"deactivated": ("deactivate_key", {}), "compromised": ("compromise_key", generators.REASON)}

# Where each other guard is tested, by the name of its error code, key state, field, setting or quota.
WALKS = {
    "test_a_forbid_of_a_group_prevents_its_effect": "forbidden",
    "test_one_person_achieves_nothing_that_a_rule_covers": "approval_required",
    "test_deletion_protection_prevents_every_destruction": "deletion_protection",
    "test_recently_used_material_is_not_destroyed": "destruction_unused_for",
    "test_a_frozen_namespace_can_only_lose_access": "frozen",
    "test_no_operation_exceeds_a_quota": """
        quota_exceeded rate_limited changes_per_second keys versions_per_key tokens machines policies bindings""",
    "test_no_use_precedes_the_backup": "backup_before_use not_backed_up",
    "test_no_operation_creates_an_exportable_key_if_the_cluster_forbids_it": "plaintext_export",
    "test_no_use_needs_a_missing_or_retired_version": "pending_import pre_active decrypt_from",
}
# The errors of the guards above, and the dates and minimums that only lead to one of their states.
IMPLIED = """
    wrong_state limit_reached destroyed activate_at deactivate_at expires_at material_expires_at protect_from
""".split()
NOT_GUARDS = """
    malformed unauthenticated not_found method_not_allowed already_exists already_done revision_mismatch too_large
    unsupported_media_type invalid_argument unsupported_for_key idempotency_key_reused cryptographic_failure internal
    no_leader hsm_unavailable storage_full audit_degraded shutting_down outcome_unknown invalid_policy
    issuer_unavailable self_approval approval_expired enabled description labels rotation audit certificate_names
    development draft_algorithms idempotency_window kek_rotation_period kek_wraps_max kmip min_destruction_after
    min_rotation_period minting preferred_zone rewrap_rate serve_on signatures statement destruction_after
""".split()


@pytest.fixture
def walk():
    walk = Walk()
    walk.owner = walk.actor
    yield walk
    walk.close()


def test_every_guard_and_every_use_is_in_the_matrix(walk):
    schemas = walk.root.send("openapi").checked().json["components"]["schemas"]
    declared = {*schemas["Code"]["enum"], *schemas["KeyState"]["enum"]}
    declared |= {name for schema in ["UpdateKey", "SettingsPatch", "Quotas"] for name in schemas[schema]["properties"]}
    tested = {*GUARDS, *PROTECTION_GUARDS, *FINAL_STATES, *" ".join(WALKS.values()).split()}
    assert declared - tested == {*IMPLIED, *NOT_GUARDS}
    sources = "".join(file.read_text() for file in Path(__file__).parent.glob("test_*.py"))
    assert all(f"def {name}(" in sources for name in WALKS)

    rows = re.findall(r'^ +\w+ += "(\w+)",(.*)', (ROOT / "model/types/src/action/table.rs").read_text(), re.MULTILINE)
    using = {name for name, row in rows if "CryptoOperation" in row or re.search(r"also +\[[^]]*Sign", row)}
    assert using & set(generators.NATIVE) - generators.USES == {"hash", "draw_random", "back_up_key"}


def outside_problems(walk, key, principal, send):
    """Makes one use of `key`, and returns what fails to show it."""
    on_key = {"{name}": key.name}
    search = {"?key": key.id.replace("-", ""), "?principal": principal, "?reads": "false", "?page_size": 1000}

    def evidence():
        records = walk.cluster.send("search_audit", search).checked().json["entries"]
        succeeded = [record for record in records if record["outcome"] in ["released", "done"]]
        return walk.setup("show_key", on_key)["usage"]["uses"], len(succeeded)

    uses_before, records_before = evidence()
    send().checked()
    uses_after, records_after = evidence()
    past = walk.setup("who_could", {"action": "use_keys,export_keys,any_sign", "key": key.name})["periods"]
    checks = {
        "is not counted": uses_after > uses_before,
        "is not in the audit log": records_after > records_before,
        "is not in past access": any(row["principal"] == principal and row["used"] is not False for row in past),
    }
    return [problem for problem, holds in checks.items() if not holds]


def test_every_use_is_guarded_counted_and_visible(walk):
    keys, problems = {}, []
    for use in uses():
        key = keys.get(use.kind) or keys.setdefault(use.kind, walk.key(use.kind))
        principal, send = walk.prepare(use, key)
        problems += [f"{use} {problem}" for problem in outside_problems(walk, key, principal, send)]
        principal, send = walk.prepare(use, key)
        for name, guard in (GUARDS | (PROTECTION_GUARDS if use.protects else {})).items():
            with guard(walk, key, principal):
                if send().ok:
                    problems.append(f"{use} ignores {name}")
                    break
        else:
            send().checked()
    assert not problems, "\n".join(problems)


def forbidding(walk, action):
    text = f'forbid(principal == {walk.actor.cedar}, action in [Action::"{action}"], resource);'
    return requests_around(walk, [("put_policy", {"text": text})], [("delete_policy", {})], {"{policy}": "no"})


def test_every_link_is_guarded_as_an_import(walk):
    other_actions = {
        "link_key": "create_key",
        "link_version": "any_rotate",
        "create_ca": "create_key",
        "roll_over_ca": "rotate_key",
    }
    for operation, variants in generators.LINKING.items():
        for step in (Step("native", operation, *variant) for variant in variants):
            key = walk.key(step.kind)
            principal, send = walk.prepare(step, key)
            for action in ["import_key", "any_import", other_actions[operation]]:
                with forbidding(walk, action):
                    assert send().is_denied, f"{step} ignores a forbid of {action}"
            if step.kind.startswith("linked"):
                with aws_deny(walk, key, principal):
                    assert send().is_denied, f"{step} ignores an AWS Deny"
            with walk.frozen():
                assert not send().ok, f"{step} ignores a freeze"
            send().checked()
            assert not send().ok, f"{step} links its object twice"
    with forbidding(walk, "any_import"):
        ca = walk.actor.native.send("create_ca", {"name": unique("ca"), "subject": "CN=a"}).checked().json
        walk.actor.native.send("roll_over_ca", {"{ca}": ca["name"]}).checked()


def test_a_deactivated_or_compromised_key_protects_nothing(walk):
    protecting = [use for use in uses() if use.protects]
    for operation, fields in FINAL_STATES.values():
        for kind in {use.kind for use in protecting}:
            key = walk.key(kind)
            prepared = [(use, walk.prepare(use, key)[1]) for use in protecting if use.kind == kind]
            walk.setup(operation, {"{name}": key.name} | fields)
            assert not [use for use, send in prepared if send().ok], operation


def test_no_use_needs_a_missing_or_retired_version(walk):
    keys = {kind: walk.key(kind) for kind in {use.kind for use in uses()}}
    for unusable in map(walk.key, ["pending", "preactive"]):
        for use in uses():
            if use.kind == "plain" and not callable(use.fields):
                assert not walk.prepare(use, unusable)[1]().ok, use
    # These requests have a ciphertext, signature or MAC of the present primary version. Decapsulating with another
    # version gives a wrong secret instead of an error, so it is left out.
    opening = [use for use in uses() if re.search("decrypt|verify|unwrap|re(encrypt|wrap)", use.operation, re.I)]
    rotating = [use for use in opening if not use.kind.startswith("kmip")]
    prepared = [(use, walk.prepare(use, keys[use.kind])[1]) for use in rotating]
    for kind in {use.kind for use in rotating}:
        on_key = {"{name}": keys[kind].name}
        walk.setup("update_key", on_key | {"decrypt_from": walk.setup("rotate_key", on_key)["primary_version"]})
    assert len(prepared) > 15
    assert not [use for use, send in prepared if send().ok and not re.search(rb'"\w*valid": ?false', send().raw, re.I)]


def decrypts(caller, key, sealed):
    """Whether the caller recovers a raw ciphertext in CTR, directly or from the block cipher's output."""
    on_key, iv = {"{name}": key.name}, sealed["iv"]
    if caller.native.send("raw_decrypt", on_key | {"mode": "ctr", "iv": iv, "ciphertext": sealed["ciphertext"]}).ok:
        return True
    zeros, ciphertext = b64(bytes(16)), base64.b64decode(sealed["ciphertext"])
    for fields in [
        {"mode": "ctr", "iv": iv, "plaintext": zeros},
        {"mode": "cbc", "iv": iv, "plaintext": zeros, "padding": "none"},
        {"mode": "cbc", "iv": zeros, "plaintext": iv, "padding": "none"},
        {"mode": "cbc", "plaintext": iv, "padding": "none"},
        {"mode": "ecb", "plaintext": iv, "padding": "none"},
    ]:
        reply = caller.native.send("raw_encrypt", on_key | fields)
        stream = base64.b64decode(reply.json["ciphertext"]) if reply.ok else b""
        if bytes(a ^ b for a, b in zip(stream, ciphertext, strict=False)) == PLAINTEXT[:16]:
            return True
    return False


def test_only_those_whom_who_can_lists_decrypt_with_a_raw_key(walk):
    key = Key(unique("raw"), "", "raw")
    walk.setup("create_key", {"name": key.name, "algorithm": "aes-256-raw"})
    walk.setup("update_settings", {"kmip": {"ecb": True}}, walk.cluster)
    sealed = walk.setup("raw_encrypt", {"{name}": key.name, "mode": "ctr", "plaintext": b64(PLAINTEXT[:16])})
    rights = (ROOT / "model/types/src/access/right.rs").read_text()
    actions = re.findall(r'= "(\w+)" \[', re.search(r"UseKeys on Key:(.*?);", rights, re.S).group(1))
    assert {"encrypt", "decrypt", "wrap", "mac", "derive"} <= set(actions), actions
    for action in actions:
        caller = Caller(walk, [])
        text = f'permit(principal == {caller.cedar}, action == Action::"{action}", resource);'
        walk.setup("put_policy", {"{policy}": unique("only"), "text": text})
        listed = walk.root.send("who_can", {"action": "decrypt", "key": key.name}).checked().raw
        assert decrypts(caller, key, sealed) == (caller.principal.encode() in listed), action
