"""A rule on `context.key` holds for every request that makes a key or names one, in every protocol."""

import pytest

import kmip
from generators import DATA, vault_import
from world import ALGORITHMS, MATERIAL, SIGNING_DEVICE, Caller, World, new_link, unique

CUSTOMERS = 'context.key.name like "*cust-*"'


@pytest.fixture(scope="module")
def world():
    world = World(SIGNING_DEVICE)
    yield world
    world.close()


def put_policy(world, text):
    return world.setup("put_policy", {"{policy}": unique("keys"), "text": text})


def limit(world, caller, effect, condition):
    actions = 'action in [Action::"create_key", Action::"restore_key"]'
    clause = "when" if effect == "permit" else "unless"
    put_policy(world, f"{effect}(principal == {caller.cedar}, {actions}, resource) {clause} {{ {condition} }};")


def kmip_name(name):
    return kmip.structure(
        0x08, kmip.text(0x0A, "Name"), kmip.structure(0x0B, kmip.text(0x55, name), kmip.enumeration(0x54, 1))
    )


def routes(world, caller):
    """For each route, a function that gives a key the name."""
    native, vault, kmip_client = caller.native.send, caller.vault.send, caller.kmip.send
    symmetric = kmip.enumeration(0x57, kmip.SYMMETRIC_KEY)
    base = caller.kmip.create("Register", kmip.register(kmip.HMAC_SHA256, MATERIAL, kmip_name(unique("cust"))))
    key = world.key()

    def pair(private, public):
        templates = [kmip.structure(0x65, kmip_name(private)), kmip.structure(0x6E, kmip_name(public))]
        return kmip_client("CreateKeyPair", [kmip.template(kmip.RSA, 2048, tag=0x1F), *templates])

    return {
        "create": lambda name: native("create_key", {"name": name}),
        "dry run": lambda name: native("create_key", {"name": name, "?dry_run": "true"}),
        "import": lambda name: native("create_key", {"name": name, "origin": "external"}),
        "public key": lambda name: native("create_key", {"name": name} | ALGORITHMS["public"]),
        "link": lambda name: native("link_key", {"{name}": name} | new_link()),
        "CA": lambda name: native("create_ca", {"name": name, "subject": "CN=a"}),
        "linked CA": lambda name: native("create_ca", {"name": name, "subject": "CN=a"} | new_link()),
        "alias": lambda name: native("put_alias", {"{alias}": name, "key": key.name}),
        "AWS alias": lambda name: caller.aws.send("CreateAlias", {"AliasName": f"alias/{name}", "TargetKeyId": key.id}),
        "Vault create": lambda name: vault("Write transit/keys/<name>", {"path": [name]}),
        "Vault encrypt": lambda name: vault("Write transit/encrypt/<name>", {"path": [name], "plaintext": DATA}),
        "Vault import": lambda name: vault(
            "Write transit/keys/<name>/import", vault_import(world, None) | {"path": [name]}
        ),
        "KMIP create": lambda name: kmip_client("Create", [symmetric, kmip.template(kmip.AES, 256, kmip_name(name))]),
        "KMIP second name": lambda name: kmip_client(
            "Create", [symmetric, kmip.template(kmip.AES, 256, kmip_name(unique("cust")), kmip_name(name))]
        ),
        "KMIP register": lambda name: kmip_client("Register", kmip.register(kmip.AES, MATERIAL, kmip_name(name))),
        "KMIP derive": lambda name: kmip_client("DeriveKey", kmip.derive(base, kmip.AES, 32, kmip_name(name))),
        "KMIP public half": lambda name: pair(unique("cust"), name),
        "KMIP added name": lambda name: kmip_client(
            "AddAttribute", [kmip.text(kmip.IDENTIFIER, base), kmip_name(name)]
        ),
    }


@pytest.mark.parametrize("effect", ["permit", "forbid"])
def test_a_rule_on_the_name_holds_on_every_route(world, effect):
    caller = Caller(world, ["user", "officer"] if effect == "forbid" else ["user"])
    world.add_policy("permit", caller, "import_key", "update_key", "export_key")
    limit(world, caller, effect, CUSTOMERS)
    for route, send in routes(world, caller).items():
        denied = send(unique("other"))
        # As in Vault, a caller who may not create the key is told that it is missing.
        is_missing = route == "Vault encrypt" and "not found" in denied.error
        assert denied.is_denied or is_missing, f"{route}: {denied.error}"
        permitted = send(unique("cust"))
        assert permitted.ok, f"{route}: {permitted.error}"
    # These keys would be named by their ids.
    assert caller.aws.send("CreateKey").is_denied
    assert caller.kmip.send("Register", kmip.register(kmip.AES, MATERIAL)).is_denied
    migrated = {"{name}": unique("other"), "algorithm": "aes-256-gcm", "first_version": 1, "versions": [{}]}
    assert caller.native.send("migrate_key", migrated).is_denied
    assert not caller.native.send("migrate_key", migrated | {"{name}": unique("cust")}).is_denied
    assert "create_key" in caller.native.send("show_permissions").checked().json["namespace"]


@pytest.mark.parametrize("effect", ["permit", "forbid"])
def test_a_rule_sees_the_name_and_labels_of_a_restored_key(world, effect):
    caller = Caller(world, ["officer"] if effect == "forbid" else [])
    limit(world, caller, effect, f'{CUSTOMERS} && context.key.labels == ["kind=customer"]')
    world.add_policy("permit", world.owner, "back_up_key")
    for labels in [{"kind": "customer"}, {"kind": "staff"}, {}]:
        source = world.setup("create_key", {"name": unique("source"), "labels": labels})["name"]
        backup = world.owner.native.send("back_up_key", {"{name}": source}).checked().json["backup"]
        is_customer = labels == {"kind": "customer"}
        assert caller.native.send("create_key", {"name": unique("cust"), "labels": labels}).ok == is_customer
        assert caller.native.send("restore_key", {"backup": backup, "name": unique("other")}).is_denied
        # If the policies allow it, the restore fails only because the key exists under another name.
        restored = caller.native.send("restore_key", {"backup": backup, "name": unique("cust")})
        assert restored.is_denied != is_customer, restored.error


def test_explain_and_who_can_take_the_new_key(world):
    caller = Caller(world, [])
    limit(world, caller, "permit", CUSTOMERS)
    for name, decision in [("cust-1", "allow"), ("other", "deny")]:
        question = {"action": "create_key", "context": {"key": {"name": name}}}
        assert world.setup("explain", question | {"principal": caller.principal})["decision"] == decision
        assert (caller.principal in str(world.setup("who_can", question))) == (decision == "allow")
    unnamed = world.setup("explain", {"action": "create_key", "principal": caller.principal})
    assert unnamed["missing_context"] == ["key"]
