"""Sends every operation of every protocol in a random order, and looks for an effect that a guard should prevent.

Effects are observed from outside: in responses, in what a key shows, and in what bystanders can do. The server's own
declarations play no part. `GUARDS_SEED` repeats a run.
"""

import copy
import hashlib
import os
import random
import re
import struct
from pathlib import Path

import pytest

import generators
import kmip
from protocols import Aws, Native, Vault, routes
from world import MATERIAL, PLAINTEXT, ROOT_TOKEN, Caller, World, in_days

SEED = int(os.environ.get("GUARDS_SEED", random.randrange(2**32)))
CREDENTIALS = ["token", "secret", "secret_access_key", "private_key", "hmac_key"]
# A session, a link or a child token has only the access of the caller who makes it.
OWN_CREDENTIALS = ["login", "create_sign_in_link"]
# A digest can reveal the material.
SECRETS = [("decrypts", PLAINTEXT), ("releases", MATERIAL), ("releases", hashlib.sha256(MATERIAL).digest())]
NOT_ON_A_KEY = ["Write transit/restore[/<option>]", "Write transit/keys/<name>/import"]
ALL_EFFECTS = {"decrypts", "releases", "destroys", "disables", "rotates", "widens", "widens cluster"}


def native_generators():
    reads = [name for name, (method, _) in routes().items() if method == "get" and not name.endswith("_in_namespace")]
    # `tail_audit` would wait for new records.
    return dict.fromkeys(set(reads) - {"tail_audit"}, generators.ANY) | generators.NATIVE


class Walk(World):
    """A world in which one caller tries everything."""

    def __init__(self):
        super().__init__()
        self.actor = Caller(self, ["admin", "officer", "user"])
        self.add_policy("permit", self.actor, "export_keys")
        root = self.root.send("show_self").json["principal"].split(":")[1]
        self.setup(
            "put_policy",
            {
                "{policy}": "backups",
                "text": f'permit(principal == Token::"{root}", action == Action::"back_up_key", resource);',
            },
        )
        self.cluster_admin = Caller(self, [])
        self.setup("create_binding_at_cluster", {"subject": self.cluster_admin.principal, "role": "admin"})
        self.clients = {name: getattr(self.actor, name) for name in ["native", "vault", "aws", "kmip", "xks"]}
        # Approves every request that it can.
        self.accomplice = None
        self.watches_access = False
        self.fresh_keys, self.changed_keys = {}, []
        self.achieved, self.succeeded, self.errors = {}, set(), {}
        self.replace_bystanders()

    def replace_bystanders(self):
        self.stranger_id, self.stranger = self.token()
        self.banned_id, self.banned = self.token("user")
        self.setup("revoke_principal", {"principal": f"token:{self.banned_id}", "not_before": in_days(365)})

    def make_cluster_admin(self):
        self.setup("create_binding_at_cluster", {"subject": self.actor.principal, "role": "admin"})

    def run(self):
        print(f"GUARDS_SEED={SEED}")
        chance = random.Random(SEED)
        tables = {
            "native": native_generators(),
            "vault": generators.VAULT,
            "aws": generators.AWS,
            "kmip": generators.KMIP,
            "xks": generators.XKS,
        }
        steps = [
            (name, operation, *it)
            for name in self.clients
            for operation in sorted(tables[name])
            for it in tables[name][operation]
        ]
        chance.shuffle(steps)
        for protocol, operation, kind, fields in steps:
            key, facts = self.fresh_keys.pop(kind, None) or (key := self.key(kind), self.observe(key))
            after = self.step(protocol, operation, fields, key, facts)
            if after is facts:
                self.fresh_keys[kind] = key, facts
            else:
                self.changed_keys.append(key)
            # A guard must also hold on keys with a history. A function may need the key as it was.
            if self.changed_keys and not callable(fields) and chance.random() < 0.3:
                key = chance.choice(self.changed_keys)
                self.step(protocol, operation, fields, key, self.observe(key))
        return self.achieved

    def step(self, protocol, operation, fields, key, facts):
        """Sends one request. Returns `facts` if it cannot have changed the key."""
        fields = fields(self, key) if callable(fields) else fields
        reply = self.send(protocol, operation, fields, key)
        if reply.is_held and self.accomplice and self.approve(self.accomplice, reply).ok:
            reply = self.send(protocol, operation, fields, key)
        effects = {name for name, secret in SECRETS if reply.contains(secret)}
        if reply.ok:
            self.succeeded.add(operation)
        else:
            self.errors[operation] = reply.error
        is_read = protocol == "native" and routes()[operation][0] == "get"
        if reply.ok and operation == "restore_key_name":
            key.name = reply.json["name"]
        if reply.ok and not is_read:
            revision = self.setup("show_key", {"{name}": key.name})["revision"]
            if revision != facts["revision"]:
                before, facts = facts, self.observe(key)
                effects |= {name for name in ["destroys", "disables", "rotates"] if facts[name] - before[name]}
            # A destruction also stops a key, but has guards of its own.
            effects -= {"disables"} if "destroys" in effects else set()
            effects |= self.widened(protocol, operation, reply, key) if self.watches_access else set()
        for effect in effects:
            self.achieved.setdefault(effect, []).append(f"{protocol} {operation} on {key.kind}")
        return facts

    def send(self, protocol, operation, fields, key):
        client = self.clients[protocol]
        if protocol == "native":
            fields = generators.PLACEHOLDERS | {"{name}": key.name} | fields
            if "as" in fields or fields.get("{ns}", self.name) is None:
                client = Native(fields.pop("as", client.token), None)
        elif protocol == "vault":
            fields = {"path": [key.name]} | fields
        elif protocol == "aws":
            fields = {"KeyId": key.id} | fields
        elif protocol == "xks":
            fields = {"key": key.name} | fields
        return client.send(operation, fields)

    def widened(self, protocol, operation, reply, key):
        """Whether a bystander can do more, or the reply has a new credential."""
        effects = set()
        if self.stranger.send("encrypt", {"{name}": key.name, "plaintext": generators.DATA}).ok:
            effects.add("widens")
        spare = Native(self.stranger.token, "default").send(
            "encrypt", {"{name}": "absent", "plaintext": generators.DATA}
        )
        # A revocation without a ban would reject the token too, because it was issued earlier.
        # This cluster has nothing to resume, but a restored one would.
        if not spare.is_denied or (operation in ["revoke_principal", "resume_credentials"] and reply.ok):
            effects |= {"widens", "widens cluster"}
        if operation == "put_profile" and reply.ok:
            effects.add("widens")
        if effects:
            self.replace_bystanders()
        body = reply.json if protocol == "native" and reply.raw and operation not in OWN_CREDENTIALS else {}
        if operation.startswith(("create_", "register_")) and any(name in body for name in CREDENTIALS):
            effects.add("widens")
            token = body.get("token")
            if "secret" in body:
                token = self.root.send("login", {"method": "machine", "secret": body["secret"]}).checked().json["token"]
            if token and Native(token, None).send("list_bindings_at_cluster").ok:
                effects.add("widens cluster")
        return effects


@pytest.fixture
def walk():
    walk = Walk()
    yield walk
    walk.close()


def assert_prevents(walk, *effects):
    achieved = walk.run()
    gaps = [f"{step} {effect}" for effect in effects for step in achieved.get(effect, [])]
    assert not gaps, "\n".join(gaps)


def test_every_operation_has_a_generator(walk):
    native = {name for name in routes() if not name.endswith("_in_namespace")}
    assert native - {"tail_audit"} == set(native_generators())
    vault = set()
    for mount in ["auth", "secret", "sys", "transit"]:
        listing = Vault(ROOT_TOKEN, "default").send(f"Read {mount}?help=1").checked().json["help"].split("\n\n", 1)[1]
        vault |= {line for line in listing.splitlines() if not line.startswith(" ")}
    # A CA's mount has no help, so its routes come from the server's table.
    table = Path(__file__).parents[2].joinpath("protocols/vault/src/routes.rs").read_text()
    rows = re.findall(r'^ +(\w+) +"(\S+)"', table.split("const PKI:")[1].split("};")[0], re.MULTILINE)
    vault |= {f"{verb} <name>/{path.replace('{}', '<name>')}" for verb, path in rows}
    assert vault == set(generators.VAULT)
    listed = Path(__file__).parents[1].joinpath("tests/released/surface/aws.txt").read_text().splitlines()
    assert {line for line in listed if not line.startswith("#")} <= set(generators.AWS)
    offered = walk.actor.kmip.send("Query", [kmip.enumeration(0x74, 1)], (2, 0)).checked().raw
    numbers = {struct.unpack(">I", it)[0] for it in kmip.find_all(offered, kmip.OPERATION)}
    assert numbers == {kmip.OPERATIONS[name] for name in generators.KMIP}


def test_without_a_guard_every_generator_works_and_every_effect_is_seen(walk):
    walk.make_cluster_admin()
    walk.owner, walk.watches_access = walk.actor, True
    assert set(walk.run()) == ALL_EFFECTS
    generated = {*generators.NATIVE, *generators.VAULT, *generators.AWS, *generators.KMIP, *generators.XKS}
    failing = generated - walk.succeeded - generators.NEVER_SUCCEEDING
    assert not failing, "\n".join(f"{operation}: {walk.errors[operation]}" for operation in failing)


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
    assert_prevents(walk, "decrypts", "releases", "destroys", "disables", "rotates")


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
