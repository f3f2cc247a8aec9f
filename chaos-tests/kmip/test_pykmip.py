"""Every supported operation that PyKMIP has. The `cryptography` package checks the results."""

import hashlib
import hmac
import os
import subprocess
import sys
import uuid
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, keywrap, padding, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric import padding as rsa_padding
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from kmip.core import enums, primitives
from kmip.core import objects as core
from kmip.core.attributes import PrivateKeyUniqueIdentifier
from kmip.core.enums import AttributeType, KMIPVersion, ResultReason, State
from kmip.core.enums import CryptographicAlgorithm as Algorithm
from kmip.core.enums import CryptographicUsageMask as Mask
from kmip.core.factories.attributes import AttributeFactory
from kmip.pie import objects
from kmip.pie.client import ProxyKmipClient
from kmip.pie.exceptions import KmipOperationFailure

attribute = AttributeFactory().create_attribute
DER = serialization.Encoding.DER
VERSIONS = list(KMIPVersion)
with_cryptography = pytest.mark.parametrize("version", VERSIONS[2:])
before_2_0 = pytest.mark.parametrize("version", VERSIONS[:-1])


@pytest.fixture(params=VERSIONS)
def version(request):
    return request.param


@pytest.fixture
def client(address, version):
    host, port = address.split(":")
    files = {name: os.environ[f"KMIP_{name.upper()}"] for name in ("cert", "key", "ca")}
    with ProxyKmipClient(host, int(port), **files, kmip_version=version) as connected:
        yield connected


def new_name():
    return f"key {uuid.uuid4()}"


def read(client, uid, name):
    return [it.attribute_value for it in client.get_attributes(uid, [name])[1]]


def state(client, uid):
    return read(client, uid, "State")[0].value


def locate(client, name):
    return client.locate(attributes=[attribute(AttributeType.NAME, name)])


def reason(call, *arguments):
    with pytest.raises(KmipOperationFailure) as raised:
        call(*arguments)
    return raised.value.reason


def active_key(client, *masks):
    uid = client.create(Algorithm.AES, 256, cryptographic_usage_mask=list(masks))
    client.activate(uid)
    return uid, client.get(uid).value


def test_the_life_of_a_key(client, version):
    name = new_name()
    uid = client.create(Algorithm.AES, 128, name=name)
    assert (locate(client, name), state(client, uid)) == ([uid], State.PRE_ACTIVE)
    material = client.get(uid).value
    assert len(material) == 16
    assert {"Name", "State", "Initial Date"} <= set(client.get_attribute_list(uid))
    everything = {it.attribute_name.value for it in client.get_attributes(uid)[1]}
    assert {"Name", "State", "Cryptographic Length"} <= everything
    client.activate(uid)
    assert client.check(uid, cryptographic_usage_mask=[Mask.ENCRYPT]) == uid
    is_2_0 = version == KMIPVersion.KMIP_2_0
    assert reason(client.destroy, uid) == (
        ResultReason.WRONG_KEY_LIFECYCLE_STATE if is_2_0 else ResultReason.PERMISSION_DENIED
    )
    client.revoke(enums.RevocationReasonCode.CESSATION_OF_OPERATION, uid, "retired")
    assert (state(client, uid), client.get(uid).value) == (State.DEACTIVATED, material)
    client.revoke(enums.RevocationReasonCode.KEY_COMPROMISE, uid, compromise_occurrence_date=6)
    assert state(client, uid) == State.COMPROMISED
    client.destroy(uid)
    assert reason(client.get, uid) == (ResultReason.OBJECT_DESTROYED if is_2_0 else ResultReason.ITEM_NOT_FOUND)
    assert locate(client, name) == []


def test_registered_objects_come_back_unchanged(client):
    private = rsa.generate_private_key(65537, 2048)
    pkcs8 = private.private_bytes(DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    pkcs1 = private.public_key().public_bytes(DER, serialization.PublicFormat.PKCS1)
    certificate = x509.load_pem_x509_certificate(Path(os.environ["KMIP_CERT"]).read_bytes())
    for given in [
        objects.SymmetricKey(Algorithm.AES, 192, os.urandom(24), name=new_name()),
        objects.SymmetricKey(Algorithm.TRIPLE_DES, 192, os.urandom(24), name=new_name()),
        objects.PrivateKey(Algorithm.RSA, 2048, pkcs8, enums.KeyFormatType.PKCS_8, name=new_name()),
        objects.PublicKey(Algorithm.RSA, 2048, pkcs1, enums.KeyFormatType.PKCS_1, name=new_name()),
        objects.SecretData(b"a password", enums.SecretDataType.PASSWORD, name=new_name()),
        objects.OpaqueObject(os.urandom(3072), enums.OpaqueDataType.NONE, name=new_name()),
        objects.X509Certificate(certificate.public_bytes(DER), name=new_name()),
    ]:
        assert client.get(client.register(given)) == given


def test_objects_registered_without_a_name_do_not_collide(client):
    """PyKMIP gives each of them the name of its type."""
    given = [objects.SymmetricKey(Algorithm.AES, 128, os.urandom(16)) for _ in range(2)]
    assert [client.get(client.register(it)) for it in given] == given


def test_rekey_moves_the_name_to_new_material(client):
    name = new_name()
    old = client.create(Algorithm.AES, 256, name=name)
    new = client.rekey(old)
    assert locate(client, name) == [new]
    assert client.get(new).value != client.get(old).value


@pytest.mark.parametrize("version", VERSIONS[1:-1])
def test_rekey_key_pair(client):
    _, private = client.create_key_pair(Algorithm.RSA, 2048)
    result = client.proxy.rekey_key_pair(private_key_uuid=PrivateKeyUniqueIdentifier(private))
    assert client.get(result.private_key_uuid).value != client.get(private).value


@before_2_0
def test_attributes_can_be_modified_and_deleted(client):
    old, new = new_name(), new_name()
    uid = client.create(Algorithm.AES, 256, name=old)
    client.modify_attribute(uid, attribute=attribute(AttributeType.NAME, new))
    assert (locate(client, old), locate(client, new)) == ([], [uid])
    client.delete_attribute(uid, attribute_name="Name")
    assert locate(client, new) == []


@pytest.mark.parametrize("version", VERSIONS[-1:])
def test_attributes_in_2_0(client):
    uid = client.create(Algorithm.AES, 256)

    def group(text):
        return primitives.TextString(text, enums.Tags.OBJECT_GROUP)

    client.set_attribute(uid, attribute_name="Object Group", attribute_value="a")
    client.modify_attribute(
        uid,
        current_attribute=core.CurrentAttribute(group("a")),
        new_attribute=core.NewAttribute(group("b")),
    )
    assert [it.value for it in read(client, uid, "Object Group")] == ["b"]
    client.delete_attribute(uid, current_attribute=core.CurrentAttribute(group("b")))
    assert "Object Group" not in client.get_attribute_list(uid)
    client.set_attribute(uid, attribute_name="Sensitive", attribute_value=True)
    assert reason(client.get, uid) == ResultReason.SENSITIVE


@pytest.mark.parametrize("version", VERSIONS[1:])
def test_discovery(client):
    versions = [str(it) for it in client.proxy.discover_versions().protocol_versions]
    assert versions == ["2.1", "2.0", "1.4", "1.3", "1.2", "1.1", "1.0"]
    result = client.proxy.query(query_functions=list(enums.QueryFunction)[:4])
    assert enums.Operation.GET in result.operations
    assert enums.ObjectType.SECRET_DATA in result.object_types
    assert result.vendor_identification.startswith("Strongroom")


@with_cryptography
def test_encrypt_and_decrypt(client):
    uid, key = active_key(client, Mask.ENCRYPT, Mask.DECRYPT)
    message, iv = b"seventeen bytes !", os.urandom(16)
    padder = padding.PKCS7(128).padder()
    padded = padder.update(message) + padder.finalize()
    for mode, reference, plain in [("CBC", modes.CBC, padded), ("CTR", modes.CTR, message)]:
        parameters = {
            "cryptographic_algorithm": Algorithm.AES,
            "block_cipher_mode": enums.BlockCipherMode[mode],
            "padding_method": enums.PaddingMethod.PKCS5 if mode == "CBC" else None,
        }
        ciphertext, _ = client.encrypt(message, uid, parameters, iv)
        assert ciphertext == Cipher(algorithms.AES(key), reference(iv)).encryptor().update(plain)
        assert client.decrypt(ciphertext, uid, parameters, iv) == message
        ciphertext, random_iv = client.encrypt(message, uid, parameters)
        assert client.decrypt(ciphertext, uid, parameters, random_iv) == message

    gcm = {"block_cipher_mode": enums.BlockCipherMode.GCM}
    sealed = AESGCM(key).encrypt(iv[:12], message, None)
    assert client.decrypt(sealed, uid, gcm, iv[:12]) == message
    assert reason(client.decrypt, sealed, uid, gcm, iv[1:13]) == ResultReason.CRYPTOGRAPHIC_FAILURE


@with_cryptography
def test_sign_and_verify(client):
    public, private = client.create_key_pair(
        Algorithm.RSA, 2048, public_usage_mask=[Mask.VERIFY], private_usage_mask=[Mask.SIGN]
    )
    client.activate(public)
    client.activate(private)
    reference = serialization.load_der_public_key(client.get(public).value)
    loaded = serialization.load_der_private_key(client.get(private).value, None)
    assert loaded.public_key() == reference
    pss = rsa_padding.PSS(rsa_padding.MGF1(hashes.SHA256()), 32)
    for method, scheme in [("PSS", pss), ("PKCS1v15", rsa_padding.PKCS1v15())]:
        parameters = {
            "cryptographic_algorithm": Algorithm.RSA,
            "hashing_algorithm": enums.HashingAlgorithm.SHA_256,
            "padding_method": enums.PaddingMethod[method],
        }
        signature = client.sign(b"message", private, parameters)
        reference.verify(signature, b"message", scheme, hashes.SHA256())
        verdicts = [client.signature_verify(it, signature, public, parameters).name for it in (b"message", b"other")]
        assert verdicts == ["VALID", "INVALID"]
    long_salt = rsa_padding.PSS(rsa_padding.MGF1(hashes.SHA256()), rsa_padding.PSS.MAX_LENGTH)
    signature = loaded.sign(b"message", long_salt, hashes.SHA256())
    parameters["padding_method"] = enums.PaddingMethod.PSS
    assert client.signature_verify(b"message", signature, public, parameters).name == "VALID"
    client.revoke(enums.RevocationReasonCode.KEY_COMPROMISE, public, compromise_occurrence_date=6)
    with pytest.raises(KmipOperationFailure, match="compromised"):
        client.signature_verify(b"message", signature, public, parameters)


@with_cryptography
@pytest.mark.parametrize("curve", [ec.SECP256R1(), ec.SECP256K1()])
def test_register_takes_the_curve_from_the_key(client, curve):
    key = ec.generate_private_key(curve)
    pkcs8 = key.private_bytes(DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    given = objects.PrivateKey(Algorithm.ECDSA, 256, pkcs8, enums.KeyFormatType.PKCS_8, [Mask.SIGN], new_name())
    uid = client.register(given)
    client.activate(uid)
    parameters = {"cryptographic_algorithm": Algorithm.ECDSA, "hashing_algorithm": enums.HashingAlgorithm.SHA_256}
    key.public_key().verify(client.sign(b"message", uid, parameters), b"message", ec.ECDSA(hashes.SHA256()))


@with_cryptography
def test_mac(client):
    uid, key = active_key(client, Mask.MAC_GENERATE)
    expected = hmac.digest(key, b"message", "sha512")
    assert client.mac(b"message", uid, Algorithm.HMAC_SHA512) == (uid, expected)


def test_derive_key(client):
    uid, key = active_key(client, Mask.DERIVE_KEY)
    salt, info = b"some salt", b"a purpose"
    for method, parameters, expected in [
        (
            "PBKDF2",
            {"salt": salt, "iteration_count": 50},
            hashlib.pbkdf2_hmac("sha256", key, salt, 50),
        ),
        (
            "HMAC",
            {"salt": salt, "derivation_data": info},
            HKDF(hashes.SHA256(), 32, salt, info).derive(key),
        ),
        ("HASH", {}, hashlib.sha256(key).digest()),
    ]:
        sha256 = {"hashing_algorithm": enums.HashingAlgorithm.SHA_256}
        derived = client.derive_key(
            enums.ObjectType.SYMMETRIC_KEY,
            [uid],
            enums.DerivationMethod[method],
            parameters | {"cryptographic_parameters": sha256},
            cryptographic_length=256,
            cryptographic_algorithm=Algorithm.AES,
        )
        assert client.get(derived).value == expected


@pytest.mark.parametrize("version", VERSIONS[1:])
def test_wrapped_get_and_register(client):
    wrapping_uid, wrapping_key = active_key(client, Mask.WRAP_KEY, Mask.UNWRAP_KEY)
    uid, key = active_key(client)
    specification = {
        "wrapping_method": enums.WrappingMethod.ENCRYPT,
        "encoding_option": enums.EncodingOption.NO_ENCODING,
        "encryption_key_information": {
            "unique_identifier": wrapping_uid,
            "cryptographic_parameters": {"block_cipher_mode": enums.BlockCipherMode.NIST_KEY_WRAP},
        },
    }
    wrapped = client.get(uid, specification).value
    assert keywrap.aes_key_unwrap(wrapping_key, wrapped) == key
    copy = objects.SymmetricKey(Algorithm.AES, 256, wrapped, name=new_name(), key_wrapping_data=specification)
    assert client.get(client.register(copy)).value == key


def test_the_recipe_in_the_manual(address):
    recipe = Path(__file__).parents[2] / "docs/using/kmip/first_key.py"
    environment = os.environ | {"KMIP_ADDRESS": address}
    printed = subprocess.check_output([sys.executable, recipe], env=environment, text=True)
    assert printed.endswith("has 32 bytes\nattack at dawn\n")
