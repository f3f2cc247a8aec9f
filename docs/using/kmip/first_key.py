"""Finds or creates a key with PyKMIP, and uses it. Needs the variables from `kmip.env`."""

import os

from kmip.core import enums
from kmip.core.factories.attributes import AttributeFactory
from kmip.pie.client import ProxyKmipClient

NAME = "first-key"
CBC = {
    "block_cipher_mode": enums.BlockCipherMode.CBC,
    "padding_method": enums.PaddingMethod.PKCS5,
}

host, port = os.environ["KMIP_ADDRESS"].split(":")
cert, key, ca = os.environ["KMIP_CERT"], os.environ["KMIP_KEY"], os.environ["KMIP_CA"]

with ProxyKmipClient(host, int(port), cert=cert, key=key, ca=ca) as client:
    name = AttributeFactory().create_attribute(enums.AttributeType.NAME, NAME)
    if found := client.locate(attributes=[name]):
        uid = found[0]
    else:
        uid = client.create(enums.CryptographicAlgorithm.AES, 256, name=NAME)
        client.activate(uid)
    print(f"{NAME} is {uid}, and has {len(client.get(uid).value)} bytes")

    ciphertext, iv = client.encrypt(b"attack at dawn", uid, CBC)
    print(client.decrypt(ciphertext, uid, CBC, iv).decode())
