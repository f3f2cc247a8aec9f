"""Exports under an imported public key: their formats, and the guards that stop them."""

import base64
import json

import pytest
from cryptography.hazmat.primitives import hashes, keywrap, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding

import kmip
from protocols import b64
from world import ALGORITHMS, CLOUD_KEY, MATERIAL, PLAINTEXT, Caller, World, unique

KID = "https://vault.example/keys/import/1"


@pytest.fixture
def world():
    world = World()
    world.exporter = Caller(world, ["user"])
    world.add_policy("permit", world.exporter, "export_key")
    yield world
    world.close()


def export(caller, name, under, **fields):
    return caller.native.send("wrap", {"{name}": under, "key": name} | fields)


def open_blob(blob, digest):
    secret = CLOUD_KEY.decrypt(blob[:256], padding.OAEP(padding.MGF1(digest), digest, None))
    return keywrap.aes_key_unwrap_with_padding(secret, blob[256:]) if blob[256:] else secret


@pytest.mark.parametrize(
    ("algorithm", "scheme"),
    [
        ("RSAES_OAEP_SHA_256", "rsa-oaep-sha256"),
        ("RSAES_OAEP_SHA_1", "rsa-oaep-sha1"),
        ("RSA_AES_KEY_WRAP_SHA_256", "rsa-aes-kwp"),
        ("RSA_AES_KEY_WRAP_SHA_1", "rsa-aes-kwp-sha1"),
    ],
)
def test_the_aws_api_imports_what_is_exported(world, algorithm, scheme):
    source = world.setup("create_key", {"name": unique("source"), "algorithm": "ecdsa-p256", "export": "sealed"})
    kind = {"Origin": "EXTERNAL", "KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"}
    target = {"KeyId": world.aws.send("CreateKey", kind).checked().json["KeyMetadata"]["KeyId"]}
    wrapping = {"WrappingAlgorithm": algorithm, "WrappingKeySpec": "RSA_2048"}
    parameters = world.aws.send("GetParametersForImport", target | wrapping).checked().json
    public = serialization.load_der_public_key(base64.b64decode(parameters["PublicKey"]))
    pem = public.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    under = world.setup("create_key", {"name": unique("import"), "public_key": pem.decode()})["name"]

    wrapped = export(world.exporter, source["name"], under, scheme=scheme).checked().json["wrapped"]
    material = {"ImportToken": parameters["ImportToken"], "EncryptedKeyMaterial": wrapped}
    world.aws.send(
        "ImportKeyMaterial", target | material | {"ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE"}
    ).checked()

    signing = {"Message": b64(PLAINTEXT), "SigningAlgorithm": "ECDSA_SHA_256"}
    signature = world.aws.send("Sign", target | signing).checked().json["Signature"]
    original = world.aws.send("GetPublicKey", {"KeyId": f"alias/{source['name']}"}).checked().json["PublicKey"]
    verifier = serialization.load_der_public_key(base64.b64decode(original))
    verifier.verify(base64.b64decode(signature), PLAINTEXT, ec.ECDSA(hashes.SHA256()))


def test_the_holder_of_the_private_key_opens_each_format(world):
    key, under = world.key("imported").name, world.key("public").name
    sha1 = hashes.SHA1()  # noqa: S303 - Azure requires it.
    for scheme, digest in [
        ("rsa-oaep-sha256", hashes.SHA256()),
        ("rsa-aes-kwp", hashes.SHA256()),
        ("rsa-oaep-sha1", sha1),
        ("rsa-aes-kwp-sha1", sha1),
    ]:
        wrapped = export(world.exporter, key, under, scheme=scheme).checked().json["wrapped"]
        assert open_blob(base64.b64decode(wrapped), digest) == MATERIAL

    blob = json.loads(base64.b64decode(export(world.exporter, key, under, azure_kid=KID).checked().json["wrapped"]))
    assert blob["schema_version"] == "1.0.0"
    assert blob["header"] == {"kid": KID, "alg": "dir", "enc": "CKM_RSA_AES_KEY_WRAP"}
    assert open_blob(base64.urlsafe_b64decode(blob["ciphertext"] + "=="), sha1) == MATERIAL
    assert "must be rsa-aes-kwp-sha1" in export(world.exporter, key, under, azure_kid=KID, scheme="rsa-aes-kwp").error
    assert "unsupported_for_key" in world.exporter.native.send("unwrap", {"{name}": under, "wrapped": wrapped}).error


def test_the_export_guards_hold(world):
    key, under = world.key("imported").name, world.key("public").name
    assert export(Caller(world, ["user"]), key, under).is_denied
    assert "export" in export(world.exporter, world.key().name, under).error
    for action in ["export_keys", "wrap"]:
        caller = Caller(world, ["user"])
        world.add_policy("permit", caller, "export_key")
        export(caller, key, under).checked()
        world.add_policy("forbid", caller, action)
        assert export(caller, key, under).is_denied
    for name in [key, under]:
        world.setup("disable_key", {"{name}": name})
        assert "wrong_state" in export(world.exporter, key, under).error
        world.setup("enable_key", {"{name}": name})


def test_an_approval_holds_for_one_public_key(world):
    key, under = world.key("imported").name, world.key("public").name
    world.add_rule("export_keys")
    world.approve(world.approver, export(world.exporter, key, under)).checked()
    export(world.exporter, key, under).checked()

    world.approve(world.approver, export(world.exporter, key, under)).checked()
    for operation in ["schedule_key_destruction", "release_key_name"]:
        world.setup(operation, {"{name}": under})
    world.setup("create_key", {"name": under} | ALGORITHMS["public"])
    assert export(world.exporter, key, under).is_held


def test_an_approval_holds_for_one_version_of_a_symmetric_wrapping_key(world):
    key, under = world.key("imported"), world.key("wrapping")
    kmip_key, kmip_under = world.key("kmip"), world.key("kmip")
    caller = Caller(world, ["user", "officer"])
    world.add_policy("permit", caller, "export_keys", "wrap")
    world.add_rule("export_keys")
    get = [kmip.text(kmip.IDENTIFIER, kmip_key.id), kmip.wrapping(kmip_under.id)]
    for send, operation, change in [
        (lambda: export(caller, key.name, under.name), "rotate_key", {"{name}": under.name}),
        (lambda: caller.kmip.send("Get", get), "update_key", {"{name}": kmip_under.name, "description": "changed"}),
    ]:
        world.approve(world.approver, send()).checked()
        send().checked()
        world.approve(world.approver, send()).checked()
        world.setup(operation, change)
        assert send().is_held
