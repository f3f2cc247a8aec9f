"""Sends the transit requests that we read in the source of Ceph and Kroxylicious. Neither program is run."""

import base64

from support import Api, b64, strongroom


def user_of_new_key(name):
    strongroom("key", "create", name)
    api = Api.from_environment()
    api.token = strongroom("token", "create", name, "--role", "user", "-o", "name").split()[0]
    return api


def test_ceph_object_gateway():
    """Follows `TransitSecretEngine` in src/rgw/rgw_kms.cc."""
    api = user_of_new_key("ceph")
    context = b64('{"aws:s3:arn":"arn:aws:s3:::invoices/17"}')
    data_key = api.ok("POST", "transit/datakey/plaintext/ceph", {"context": context})
    assert len(base64.b64decode(data_key["plaintext"])) == 32
    strongroom("key", "rotate", "ceph")
    request = {"context": context, "ciphertext": data_key["ciphertext"]}
    assert api.ok("POST", "transit/decrypt/ceph", request)["plaintext"] == data_key["plaintext"]


def test_kroxylicious():
    """Follows the class `VaultKms`, which sends no body when it asks for a data key."""
    api = user_of_new_key("kafka")
    assert api.ok("GET", "transit/keys/kafka")["name"] == "kafka"
    assert api.send("GET", "transit/keys/absent")[0] == 404
    data_key = api.ok("POST", "transit/datakey/plaintext/kafka")
    assert len(base64.b64decode(data_key["plaintext"])) == 32
    strongroom("key", "rotate", "kafka")
    request = {"ciphertext": data_key["ciphertext"]}
    assert api.ok("POST", "transit/decrypt/kafka", request)["plaintext"] == data_key["plaintext"]
