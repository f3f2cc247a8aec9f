"""MongoDB's client-side encryption, with a list in place of the key vault collection."""

import os
import socket
import ssl

import bson
import pytest
from pymongocrypt.mongocrypt import MongoCryptOptions
from pymongocrypt.synchronous.explicit_encrypter import ExplicitEncrypter
from pymongocrypt.synchronous.state_machine import MongoCryptCallback

ALGORITHM = "AEAD_AES_256_CBC_HMAC_SHA_512-Random"


class KeyVault(MongoCryptCallback):
    """Does the I/O that a MongoDB driver does for the library."""

    def __init__(self):
        self.documents = []
        self.kms_requests = 0

    def kms_request(self, kms_context):
        self.kms_requests += 1
        context = ssl.create_default_context(cafile=os.environ["KMIP_CA"])
        context.load_cert_chain(os.environ["KMIP_CERT"], os.environ["KMIP_KEY"])
        host, port = kms_context.endpoint.split(":")
        with (
            socket.create_connection((host, port), timeout=30) as plain,
            context.wrap_socket(plain, server_hostname=host) as connection,
        ):
            connection.sendall(kms_context.message)
            while kms_context.bytes_needed > 0:
                received = connection.recv(kms_context.bytes_needed)
                assert received, "the server closed the connection"
                kms_context.feed(received)

    def fetch_keys(self, _filter):
        return self.documents

    def insert_data_key(self, data_key):
        self.documents.append(data_key)
        return bson.decode(data_key)["_id"]

    def bson_encode(self, doc):
        return bson.encode(doc)

    def collection_info(self, _database, _filter):
        raise AssertionError("explicit encryption reads no collection")

    def mark_command(self, _database, _cmd):
        raise AssertionError("explicit encryption marks no command")

    def close(self):
        pass


@pytest.mark.parametrize("delegated", [False, True])
def test_a_new_client_decrypts_what_another_encrypted(address, delegated):
    vault, options = KeyVault(), MongoCryptOptions({"kmip": {"endpoint": address}})
    writer = ExplicitEncrypter(vault, options)
    key_id = writer.create_data_key("kmip", master_key={"delegated": delegated})
    value = bson.encode({"v": "a card number"})
    encrypted = writer.encrypt(value, ALGORITHM, key_id=key_id)
    assert b"a card number" not in encrypted

    before = vault.kms_requests
    assert ExplicitEncrypter(vault, options).decrypt(encrypted) == value
    assert vault.kms_requests == before + 1

    master_key = {"keyId": bson.decode(vault.documents[0])["masterKey"]["keyId"]}
    writer.create_data_key("kmip", master_key=master_key | {"delegated": delegated})
    assert bson.decode(vault.documents[1])["masterKey"]["keyId"] == master_key["keyId"]
