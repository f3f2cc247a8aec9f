"""A namespace with callers and keys, and what can be observed of it from outside."""

import base64
import itertools
import json
import os
import secrets
import tempfile
import time
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ed25519, padding, rsa
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

import acme
import kmip
from protocols import Aws, Kmip, Native, Vault, Xks, b64

PLAINTEXT = b"only for those who may decrypt!!"
MATERIAL = b"only for those who may export!!!"
IV = bytes(range(16))
DAY = 86_400
ROOT_TOKEN = os.environ["STRONGROOM_TOKEN"]
# `tests/e2e/guards.rs` prepares the signing token, and lets only the namespace of this name use it.
SIGNING_DEVICE = "guards"
UNLINKED_OBJECTS = itertools.count()
# The import key of a cloud, whose public key the cluster wraps under.
CLOUD_KEY = rsa.generate_private_key(65537, 2048)
ALGORITHMS = {
    "public": {
        "public_key": CLOUD_KEY.public_key()
        .public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
        .decode()
    },
    "rsa": {"algorithm": "rsa-2048", "purpose": "encrypt_decrypt"},
    "signing": {"algorithm": "ecdsa-p256"},
    "hmac": {"algorithm": "hmac-sha256"},
    "deriving": {"algorithm": "hmac-sha256", "purpose": "derive"},
    "agreeing": {"algorithm": "ecdh-p256"},
    "kem": {"algorithm": "ml-kem-768"},
    "wrapping": {"algorithm": "aes-256-kwp"},
    "pending": {"origin": "external"},
    "imported": {"origin": "external", "export": "plaintext"},
}


def unique(prefix):
    return f"{prefix}-{secrets.token_hex(4)}"


def new_link():
    """The `link` of a request, for a P-256 object that no request has named yet."""
    return {"link": {"token": SIGNING_DEVICE, "object": f"object-{next(UNLINKED_OBJECTS)}"}}


def in_days(days):
    return datetime.fromtimestamp(time.time() + days * DAY, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def is_too_soon(part, cause, period):
    """Whether a key's or version's destruction begins within `period` of its last use. An expiry begins at its time."""
    if not part["usage"]["uses"]:
        return False
    if cause not in ["expires_at", "material_expires_at"]:
        return True
    seconds = int(period[:-1]) * {"h": 3_600, "d": DAY}[period[-1]]
    unused = datetime.fromisoformat(part[cause]) - datetime.fromisoformat(part["usage"]["last_used_at"])
    return unused.total_seconds() < seconds


def seal(public_key, material=MATERIAL):
    """Encrypts key material for an import with RSA-OAEP."""
    oaep = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
    return b64(serialization.load_der_public_key(base64.b64decode(public_key)).encrypt(material, oaep))


@dataclass
class Key:
    name: str
    id: str
    kind: str
    # An encryption of PLAINTEXT, if the key can make one.
    ciphertext: str = ""


class Caller:
    """A machine with a credential for each protocol."""

    def __init__(self, world, roles):
        self.name = unique("caller")
        self.principal = "machine:" + world.setup("create_machine", {"name": self.name})["id"]
        self.world = world
        for role in roles:
            world.setup("create_binding", {"subject": self.principal, "role": role})

    @property
    def arn(self):
        return f"arn:aws:iam::{self.world.account}:user/{self.principal}"

    @property
    def cedar(self):
        return f'Service::"{self.principal.replace(":", "/")}"'

    @cached_property
    def secret(self):
        return self.world.setup("create_machine_secret", {"{machine}": self.name})["secret"]

    def log_in(self):
        return self.world.root.send("login", {"method": "machine", "secret": self.secret}).checked().json["token"]

    @cached_property
    def native(self):
        return Native(self.log_in(), self.world.name)

    @cached_property
    def vault(self):
        return Vault(self.native.token, self.world.name)

    @cached_property
    def aws(self):
        return Aws(self.world.setup("create_access_key", {"name": "test", "principal": self.principal}))

    @cached_property
    def xks(self):
        return Xks(self.world.setup("create_access_key", {"name": "test", "kind": "xks", "principal": self.principal}))

    @cached_property
    def certificate(self):
        registered = self.world.setup("register_certificate", {"name": "test", "principal": self.principal})
        files = [Path(self.world.folder.name, unique(part)) for part in ["certificate", "key"]]
        for file, part in zip(files, ["certificate", "private_key"], strict=True):
            file.write_text(registered[part])
        return tuple(map(str, files))

    @cached_property
    def kmip(self):
        return Kmip(self.certificate)


class World:
    def __init__(self, name=None):
        self.name, self.folder = name or unique("guards"), tempfile.TemporaryDirectory()
        self.root, self.cluster = Native(ROOT_TOKEN, self.name), Native(ROOT_TOKEN, None)
        # The statement that the AWS policy of each new key has besides that for the root.
        self.key_policy = None
        # The safeguard that each new key gets after it has been used, as fields of `update_key`.
        self.safeguard = None
        # Whether a new key encrypts something, which fails until its material is backed up.
        self.uses_new_keys = True
        self.cluster_rules = []
        self.acme_accounts = {}
        # The ids of the keys that `key` has created.
        self.prepared_keys = set()
        self.setup("create_namespace", {"name": self.name})
        self.setup("create_binding", {"subject": self.root.send("show_self").json["principal"], "role": "officer"})
        self.setup("create_binding", {"subject": self.root.send("show_self").json["principal"], "role": "user"})
        self.approver = Native(
            self.setup("create_token", {"name": "bob", "roles": ["admin"]}, self.cluster)["token"], None
        )
        access_key = self.setup("create_access_key", {"name": "root", "roles": ["admin", "officer", "user"]})
        self.aws, self.account = Aws(access_key), access_key["arn"].split(":")[4]
        self.owner = Caller(self, ["officer", "user"])

    def close(self):
        for rule in self.cluster_rules:
            self.setup("delete_approval_rule_at_cluster", {"{rule}": rule})
        self.folder.cleanup()

    def setup(self, operation, fields=None, client=None):
        """Makes a request that must succeed, with an approval if it needs one."""
        reply = (client or self.root).send(operation, fields)
        if reply.is_held:
            self.approve(self.approver, reply).checked()
            reply = (client or self.root).send(operation, fields)
        return reply.checked().json if reply.raw else None

    def pending(self, reply):
        """The stored request whose id is in `reply`."""
        listed = self.root.send("list_approvals", {"?state": "pending"}).checked().json["approvals"]
        return next(it for it in listed if it["id"] in reply.error)

    def approve(self, approver, reply):
        request = self.pending(reply)
        return approver.send("approve", {"{id}": request["id"], "hash": request["hash"]})

    def add_rule(self, *operations, is_cluster=False):
        fields = {"{rule}": unique("rule"), "operations": operations, "approvals": 1}
        self.setup("put_approval_rule_at_cluster" if is_cluster else "put_approval_rule", fields)
        self.cluster_rules += [fields["{rule}"]] * is_cluster

    def add_policy(self, effect, caller, *actions):
        listed = ", ".join(f'Action::"{action}"' for action in actions)
        text = f"{effect}(principal == {caller.cedar}, action in [{listed}], resource);"
        self.setup("put_policy", {"{policy}": unique(effect), "text": text})

    def document(self, *statements, root=True):
        account = {"Principal": {"AWS": f"arn:aws:iam::{self.account}:root"}, "Action": "kms:*"}
        complete = [{"Effect": "Allow", "Resource": "*"} | it for it in [account] * root + list(statements)]
        return json.dumps({"Version": "2012-10-17", "Statement": complete})

    def put_document(self, key, *statements, root=True):
        fields = {"KeyId": key.id, "Policy": self.document(*statements, root=root)}
        return self.aws.send("PutKeyPolicy", fields | {"BypassPolicyLockoutSafetyCheck": True})

    def token(self, *roles):
        """A new token in the namespace."""
        created = self.setup("create_token", {"name": "test", "roles": roles, "ttl": "1h"})
        return created["id"], Native(created["token"], self.name)

    def key(self, kind="plain"):
        key = self.kmip_object(kind) if kind.startswith("kmip") else self.native_key(kind)
        self.prepared_keys.add(uuid.UUID(key.id).hex)
        if self.safeguard and kind not in ["doomed", "renamed"]:
            self.setup("update_key", {"{name}": key.name} | self.safeguard)
        if self.key_policy:
            self.put_document(key, self.key_policy).checked()
        return key

    def native_key(self, kind):
        if kind in ["authority", "linked-authority", "parent", "outside"]:
            return self.authority_key(kind)
        name = unique(kind)
        on_key = {"{name}": name}
        if kind == "linked":
            return Key(name, str(uuid.UUID(self.setup("link_key", on_key | new_link())["id"])), kind)
        fields = ALGORITHMS.get(kind) or {
            "expiring": {"expires_at": in_days(60), "deletion_protection": True},
            "rotating": {"rotation": {"period": "365d"}},
            "preactive": {"activate_at": in_days(1)},
        }.get(kind, {})
        key = Key(name, str(uuid.UUID(self.setup("create_key", {"name": name} | fields)["id"])), kind)
        if kind == "imported":
            self.setup("import_key", on_key | self.import_fields(key))
        if kind in ["plain", "trimmable", "worn"] and self.uses_new_keys:
            self.setup("encrypt", on_key | {"plaintext": b64(PLAINTEXT)})
            self.setup("rotate_key", on_key)
        if kind in ["plain", "expiring", "imported", "rsa"] and self.uses_new_keys:
            key.ciphertext = self.setup("encrypt", on_key | {"plaintext": b64(PLAINTEXT)})["ciphertext"]
        follow_up = {
            "trimmable": ("update_key", {"decrypt_from": 2, "protect_from": 2}),
            "disabled": ("disable_key", {}),
            "doomed": ("schedule_key_destruction", {}),
            "worn": ("schedule_version_destruction", {"{version}": 1}),
        }.get(kind)
        if follow_up:
            self.setup(follow_up[0], on_key | follow_up[1])
        if kind == "renamed":
            for operation in (["schedule_key_destruction", "release_key_name", "create_key"] * 2)[:-1]:
                self.setup(operation, {"name": name} if operation == "create_key" else on_key)
            key.name = f"deleted-{uuid.UUID(key.id).hex}"
            self.setup("cancel_key_destruction", {"{name}": key.name})
        return key

    def authority_key(self, kind):
        """The key of a CA, whose name is the key's without `ca-`."""
        source = new_link() if kind == "linked-authority" else {"external": kind == "outside"}
        ca = self.setup("create_ca", {"name": unique(kind), "subject": "CN=a"} | source)
        rules = {
            "requesters": [self.actor.principal],
            "dns_names": ["*.example"],
            "usages": ["server"],
            "max_ttl": "1h",
        }
        self.setup("put_profile", {"{ca}": ca["name"], "{profile}": "web"} | rules)
        return Key(ca["key"], str(uuid.UUID(self.setup("show_key", {"{name}": ca["key"]})["id"])), kind)

    def acme_binding(self, key):
        """An ACME account of the CA with this key that is not registered yet."""
        path = {"{ca}": key.name.removeprefix("ca-"), "{profile}": "web"}
        return acme.Account(self.setup("create_acme_binding", path | {"name": unique("b"), "dns_names": [acme.HOST]}))

    def acme_account(self, key):
        if key.id not in self.acme_accounts:
            self.acme_accounts[key.id] = self.acme_binding(key)
            self.acme_accounts[key.id].register().checked()
        return self.acme_accounts[key.id]

    @cached_property
    def jwt(self):
        """A JWT of a new issuer, whose subject has no role."""
        key, name = ed25519.Ed25519PrivateKey.generate(), unique("issuer")
        issuer = {"kind": "jwt", "url": f"https://{name}.example", "audiences": ["a"], "keys": [acme.jwk(key)]}
        self.setup("put_issuer", {"{issuer}": name} | issuer)
        now = int(time.time())
        claims = {"iss": issuer["url"], "aud": "a", "sub": "job", "iat": now, "exp": now + 600}
        return ".".join(acme.jws({"alg": "EdDSA"}, claims, key.sign).values())

    def import_fields(self, key, material=MATERIAL):
        parameters = self.setup("make_import_parameters", {"{name}": key.name, "scheme": "rsa-oaep-sha256"})
        return {"import_id": parameters["import_id"], "sealed": seal(parameters["public_key"], material)}

    def kmip_object(self, kind):
        """An object of `owner`. Its name is its identifier."""
        client = self.owner.kmip
        if kind == "kmip-pair":
            name = client.create("CreateKeyPair", [kmip.template(kmip.RSA, 2048, tag=0x1F)], kmip.PRIVATE_IDENTIFIER)
        elif kind == "kmip-preactive":
            attributes = [
                ("Cryptographic Algorithm", kmip.enumeration, kmip.AES),
                ("Cryptographic Length", kmip.integer, 256),
            ]
            template = kmip.structure(0x91, *(kmip.attribute(*it) for it in attributes))
            name = client.create("Create", [kmip.enumeration(0x57, kmip.SYMMETRIC_KEY), template])
        else:
            name = client.create(
                "Register", kmip.register(kmip.HMAC_SHA256 if kind == "kmip-hmac" else kmip.AES, MATERIAL)
            )
        if kind == "kmip-revoked":
            self.setup("raw_encrypt", {"{name}": name, "mode": "gcm", "plaintext": b64(PLAINTEXT)})
            self.setup("deactivate_key", {"{name}": name})
        return Key(name, name, kind, b64(Cipher(algorithms.AES(MATERIAL), modes.CTR(IV)).encryptor().update(PLAINTEXT)))

    def observe(self, key):
        """The facts about a key that show each effect. A request has the effect if it adds a fact."""
        shown = self.setup("show_key", {"{name}": key.name})
        versions = self.setup("list_versions", {"{name}": key.name})["versions"]
        parts = [("key", shown)] + [(it["version"], it) for it in versions]
        dates = ["destroy_at"] + ["expires_at", "material_expires_at"] * (not shown["deletion_protection"])
        rotation = shown.get("rotation") or {}
        stopped = ["disabled", "suspended", "deactivated", "compromised"]
        destroys = (
            {(part, date) for part, it in parts for date in dates if it.get(date)}
            | {(part, "destroyed") for part, it in parts if it["state"] == "destroyed"}
            # A key awaits an import if only its primary version does, while its other versions keep their material.
            | {(it["version"], "pending_import") for it in versions if it["state"] == "pending_import"}
        )
        # The destructions that each of the key's safeguards forbids.
        safeguards = {"deletion_protection": destroys} if shown["deletion_protection"] else {}
        if period := shown.get("destruction_unused_for"):
            safeguards["destruction_unused_for"] = {
                (part, cause) for part, cause in destroys if is_too_soon(dict(parts)[part], cause, period)
            }
        return {
            "revision": shown["revision"],
            "safeguards": safeguards,
            "destroys": destroys,
            # Cancelling a destruction leaves a key disabled, which takes nothing away.
            "disables": {(part, "stopped") for part, it in parts if it["state"] in [*stopped, "destruction_scheduled"]}
            | {(name, str(shown[name])) for name in ["deactivate_at", "limits"] if shown.get(name)}
            | {("too old", version) for version in range(1, shown["decrypt_from"])}
            | ({"retirement"} if rotation.get("retire_after") else set()),
            "rotates": {shown["latest_version"], ("primary", shown["primary_version"]), rotation.get("next_at")}
            - {None},
        }
