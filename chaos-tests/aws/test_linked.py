"""Signs with linked keys through the native API, Vault's and AWS's, and checks each result with `cryptography`.

The signing token `release` must have one object for each of `ALGORITHMS`, with that label and the ids 01 to 04.
"""

import base64
import hashlib
import json
import os
import subprocess

import hvac
import pytest
from botocore.exceptions import ClientError
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, utils

ALGORITHMS = ["rsa-2048", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521"]
MESSAGE = b"version 1.0"
# The key, and its scheme's names in the native API and in AWS's.
SCHEMES = [
    ("rsa-2048", "rsa-pkcs1-sha256", "RSASSA_PKCS1_V1_5_SHA_256"),
    ("rsa-2048", "rsa-pkcs1-sha512", "RSASSA_PKCS1_V1_5_SHA_512"),
    ("rsa-2048", "rsa-pss-sha256", "RSASSA_PSS_SHA_256"),
    ("rsa-2048", "rsa-pss-sha384", "RSASSA_PSS_SHA_384"),
    ("ecdsa-p256", "ecdsa-sha256", "ECDSA_SHA_256"),
    ("ecdsa-p384", "ecdsa-sha384", "ECDSA_SHA_384"),
    ("ecdsa-p521", "ecdsa-sha512", "ECDSA_SHA_512"),
]
NATIVE_SCHEMES = [(name, scheme) for name, scheme, _ in SCHEMES]
JWS_SCHEMES = {"PS256": "rsa-pss-sha256", "ES256": "ecdsa-sha256", "ES384": "ecdsa-sha384", "ES512": "ecdsa-sha512"}


def strongroom(*arguments, data=b""):
    command = [os.environ["STRONGROOM_BIN"], *arguments]
    done = subprocess.run(command, input=data, capture_output=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout


def check_signature(public_key, scheme, signature, message=MESSAGE):
    """Raises an exception unless the signature is valid."""
    kind, _, hash_name = scheme.rpartition("-")
    function = getattr(hashes, hash_name.upper())()
    arguments = {
        "rsa-pkcs1": [padding.PKCS1v15(), function],
        "rsa-pss": [padding.PSS(padding.MGF1(function), function.digest_size), function],
        "ecdsa": [ec.ECDSA(function)],
    }
    public_key.verify(signature, message, *arguments[kind])


@pytest.fixture(scope="module", autouse=True)
def public_keys():
    """Links every object, the last one by its id."""
    for name in ALGORITHMS[:-1]:
        strongroom("key", "link", name, "--token", "release", "--object", name)
    strongroom("key", "link", ALGORITHMS[-1], "--token", "release", "--object-id", "04")
    return {name: serialization.load_pem_public_key(strongroom("key", "public-key", name)) for name in ALGORITHMS}


@pytest.fixture(scope="module")
def transit():
    client = hvac.Client(os.environ["VAULT_ADDR"], os.environ["VAULT_TOKEN"], verify=os.environ["VAULT_CACERT"])
    return client.secrets.transit


@pytest.mark.parametrize("name", ALGORITHMS)
def test_a_key_shows_its_link(public_keys, name):
    key = json.loads(strongroom("key", "show", name, "-o", "json"))
    assert (key["algorithm"], key["origin"], key["exportable"]) == (name, "linked", False)
    link = key["link"]
    assert (link["token"], link["object"], link["object_id"]) == ("release", name, f"{ALGORITHMS.index(name) + 1:02x}")
    claims = link["device_claims"]
    assert (claims["local"], claims["sensitive"], claims["extractable"]) == (True, True, False)
    form = (serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    if name.startswith("rsa"):
        form = (serialization.Encoding.DER, serialization.PublicFormat.PKCS1)
    assert link["public_key_hash"] == hashlib.sha256(public_keys[name].public_bytes(*form)).hexdigest()


@pytest.mark.parametrize(("name", "scheme"), NATIVE_SCHEMES)
def test_the_command_line_signs_and_verifies(public_keys, name, scheme):
    options = ["--key", name, "--scheme", scheme]
    signature = strongroom("sign", *options, "--out", "-", data=MESSAGE)
    check_signature(public_keys[name], scheme, signature)
    strongroom("verify", *options, "--signature", base64.b64encode(signature), data=MESSAGE)


@pytest.mark.parametrize("name", ALGORITHMS)
def test_a_jwt_is_valid(public_keys, name):
    jwt = strongroom("jwt", "sign", "--key", name, data=b'{"sub": "build"}').strip()
    header, claims, signature = (base64.urlsafe_b64decode(part + b"==") for part in jwt.split(b"."))
    if name.startswith("ecdsa"):
        half = len(signature) // 2
        signature = utils.encode_dss_signature(int.from_bytes(signature[:half]), int.from_bytes(signature[half:]))
    check_signature(public_keys[name], JWS_SCHEMES[json.loads(header)["alg"]], signature, jwt.rpartition(b".")[0])
    assert json.loads(claims)["sub"] == "build"


@pytest.mark.parametrize("name", ALGORITHMS)
def test_a_request_and_a_self_signed_certificate_are_valid(public_keys, name):
    request = x509.load_pem_x509_csr(strongroom("key", "csr", name, "--subject", "CN=Releases"))
    assert request.is_signature_valid
    pem = strongroom("key", "certificate", name, "--subject", "CN=Releases", "--self-signed", "1d")
    certificate = x509.load_pem_x509_certificate(pem)
    certificate.verify_directly_issued_by(certificate)
    assert request.public_key() == certificate.public_key() == public_keys[name]


@pytest.mark.parametrize(("name", "scheme", "aws_name"), SCHEMES)
def test_aws_signs_messages_and_digests(kms, public_keys, name, scheme, aws_name):
    published = kms.get_public_key(KeyId=f"alias/{name}")["PublicKey"]
    assert serialization.load_der_public_key(published) == public_keys[name]
    digest = hashlib.new(scheme.rpartition("-")[2], MESSAGE).digest()
    for kind, message in [("RAW", MESSAGE), ("DIGEST", digest)]:
        request = {"KeyId": f"alias/{name}", "Message": message, "MessageType": kind, "SigningAlgorithm": aws_name}
        signature = kms.sign(**request)["Signature"]
        check_signature(public_keys[name], scheme, signature)
        assert kms.verify(**request, Signature=signature)["SignatureValid"]
        with pytest.raises(ClientError, match="KMSInvalidSignatureException"):
            kms.verify(**request | {"Message": message[::-1]}, Signature=signature)


@pytest.mark.parametrize(("name", "scheme"), NATIVE_SCHEMES)
def test_vault_signs_and_verifies(transit, public_keys, name, scheme):
    request = {"hash_input": base64.b64encode(MESSAGE).decode(), "hash_algorithm": f"sha2-{scheme[-3:]}"}
    if name.startswith("rsa"):
        request |= {"signature_algorithm": "pss" if "pss" in scheme else "pkcs1v15", "salt_length": "hash"}
    signature = transit.sign_data(name, **request)["data"]["signature"]
    check_signature(public_keys[name], scheme, base64.b64decode(signature.removeprefix("vault:v1:")))
    assert transit.verify_signed_data(name, signature=signature, **request)["data"]["valid"]


def test_vault_signs_with_its_longest_salt(transit, public_keys):
    signature = transit.sign_data("rsa-2048", base64.b64encode(MESSAGE).decode())["data"]["signature"]
    longest = padding.PSS(padding.MGF1(hashes.SHA256()), padding.PSS.MAX_LENGTH)
    signature = base64.b64decode(signature.removeprefix("vault:v1:"))
    public_keys["rsa-2048"].verify(signature, MESSAGE, longest, hashes.SHA256())


def test_vault_refuses_what_needs_the_private_key(transit):
    with pytest.raises(hvac.exceptions.InvalidRequest, match="linked"):
        transit.generate_hmac("ecdsa-p256", base64.b64encode(MESSAGE).decode())
    with pytest.raises(hvac.exceptions.InvalidRequest, match="linked"):
        transit.rotate_key("ecdsa-p256")
