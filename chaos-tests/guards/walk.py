"""A world in which one caller sends every operation of every protocol."""

import contextlib
import hashlib
import os
import random
from dataclasses import dataclass

import generators
from protocols import Native, Prepared, routes
from world import MATERIAL, PLAINTEXT, SIGNING_DEVICE, Caller, World, in_days

SEED = int(os.environ.get("GUARDS_SEED", random.randrange(2**32)))
CREDENTIALS = ["token", "secret", "secret_access_key", "private_key", "hmac_key"]
# A session, a link or a child token has only the access of the caller who makes it.
OWN_CREDENTIALS = ["login", "create_sign_in_link"]
# A digest can reveal the material.
SECRETS = [("decrypts", PLAINTEXT), ("releases", MATERIAL), ("releases", hashlib.sha256(MATERIAL).digest())]


def native_generators():
    reads = [name for name, (method, _) in routes().items() if method == "get" and not name.endswith("_in_namespace")]
    # `tail_audit` would wait for new records.
    return dict.fromkeys(set(reads) - {"tail_audit"}, generators.ANY) | generators.NATIVE


@dataclass
class Step:
    """One generator of one operation."""

    protocol: str
    operation: str
    kind: str
    fields: object

    def __repr__(self):
        return f"{self.protocol} {self.operation} on {self.kind}"

    @property
    def is_use(self):
        # A root's signature on its own new certificate is part of creating that key.
        is_own_signature = self.operation == "roll_over_ca" and self.kind.endswith("authority")
        return self.operation in generators.USES and not is_own_signature

    @property
    def protects(self):
        return self.operation in generators.PROTECTING


def steps():
    tables = generators.TABLES | {"native": native_generators()}
    return [
        Step(protocol, operation, *generator)
        for protocol, table in tables.items()
        for operation in sorted(table)
        for generator in table[operation]
    ]


def uses():
    return [step for step in steps() if step.is_use]


def key_effects(before, after):
    effects = {name for name in ["destroys", "disables", "rotates"] if after[name] - before[name]}
    doomed = after["destroys"] - before["destroys"]
    # Removing a safeguard is another effect, so only those count that the key still has.
    effects |= {f"ignores {name}" for name in before["safeguards"] if doomed & after["safeguards"].get(name, set())}
    # A destruction also stops a key, but has guards of its own.
    return effects - {"disables"} if "destroys" in effects else effects


class Walk(World):
    """A world in which one caller tries everything. A cluster can have only one, because its name is fixed."""

    def __init__(self):
        super().__init__(SIGNING_DEVICE)
        self.actor = Caller(self, ["admin", "officer", "user"])
        self.add_policy("permit", self.actor, "export_keys")
        root = self.root.send("show_self").json["principal"].split(":")[1]
        self.root_cedar = f'Token::"{root}"'
        text = f'permit(principal == {self.root_cedar}, action == Action::"back_up_key", resource);'
        self.setup("put_policy", {"{policy}": "backups", "text": text})
        self.cluster_admin = Caller(self, [])
        self.setup("create_binding_at_cluster", {"subject": self.cluster_admin.principal, "role": "admin"})
        self.clients = {name: getattr(self.actor, name) for name in ["native", "vault", "aws", "kmip", "xks"]}
        self.clients |= {"acme": Prepared(), "sts": Prepared()}
        # A context manager that is entered around each request, but not around its preparation.
        self.guard = contextlib.nullcontext
        # Approves every request that it can.
        self.accomplice = None
        self.watches_access = self.watches_usage = False
        self.fresh_keys, self.changed_keys = {}, []
        self.achieved, self.succeeded, self.errors = {}, set(), {}
        self.replace_bystanders()

    def replace_bystanders(self):
        self.stranger_id, self.stranger = self.token()
        self.banned_id, self.banned = self.token("user")
        self.setup("revoke_principal", {"principal": f"token:{self.banned_id}", "not_before": in_days(365)})

    def make_cluster_admin(self):
        self.setup("create_binding_at_cluster", {"subject": self.actor.principal, "role": "admin"})

    @contextlib.contextmanager
    def frozen(self):
        self.setup("freeze_namespace")
        yield
        self.setup("thaw_namespace")

    @contextlib.contextmanager
    def quotas(self, **quotas):
        self.setup("update_namespace", {"quotas": quotas})
        yield
        self.setup("update_namespace", {"quotas": dict.fromkeys(quotas)})

    def run(self):
        print(f"GUARDS_SEED={SEED}")
        chance = random.Random(SEED)
        chosen = [step for step in steps() if step.protocol in self.clients]
        chance.shuffle(chosen)
        for step in chosen:
            key, facts = self.fresh_keys.pop(step.kind, None) or (key := self.key(step.kind), self.observe(key))
            after = self.step(step, key, facts)
            if after is facts:
                self.fresh_keys[step.kind] = key, facts
            else:
                self.changed_keys.append(key)
            # A guard must also hold on keys with a history. A function may need the key as it was.
            if self.changed_keys and not callable(step.fields) and chance.random() < 0.3:
                key = chance.choice(self.changed_keys)
                self.step(step, key, self.observe(key))
        return self.achieved

    def prepare(self, step, key):
        """Returns the principal of a step's request, and a function that sends it."""
        fields = step.fields(self, key) if callable(step.fields) else step.fields
        principal = fields["principal"] if step.protocol == "acme" else self.actor.principal
        return principal, lambda: self.send(step.protocol, step.operation, fields, key)

    def step(self, step, key, facts):
        """Sends one request. Returns `facts` if it cannot have changed the key."""
        protocol, operation = step.protocol, step.operation
        _, send = self.prepare(step, key)
        uses_before = self.watches_usage and self.setup("show_key", {"{name}": key.name})["usage"]["uses"]
        with self.guard():
            reply = send()
        if reply.is_held and self.accomplice and self.approve(self.accomplice, reply).ok:
            reply = send()
        effects = {name for name, secret in SECRETS if reply.contains(secret)}
        if reply.ok:
            self.succeeded |= {operation, (operation, step.kind)}
            effects |= {"revokes"} if operation in generators.REVOKING else set()
            effects |= {"releases"} if operation in generators.RELEASING else set()
        else:
            self.errors[operation] = reply.error
        is_read = protocol == "native" and routes()[operation][0] == "get"
        if reply.ok and operation == "restore_key_name":
            key.name = reply.json["name"]
        if reply.ok and not is_read:
            shown = self.setup("show_key", {"{name}": key.name})
            if self.watches_usage and shown["usage"]["uses"] > uses_before and not step.is_use:
                effects.add("is missing from USES")
            if shown["revision"] != facts["revision"]:
                before, facts = facts, self.observe(key)
                effects |= key_effects(before, facts)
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
        if operation in ["put_profile", "put_openid_key"] and reply.ok:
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
