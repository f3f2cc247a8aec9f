"""Encrypts a field with MongoDB's client-side encryption. Needs the variables from `kmip.env`."""

import os
import tempfile
from pathlib import Path

from bson.codec_options import CodecOptions
from pymongo import MongoClient
from pymongo.encryption import Algorithm, ClientEncryption

# The driver expects the certificate and its private key in one file.
with tempfile.NamedTemporaryFile("w") as identity:
    identity.writelines(Path(os.environ[it]).read_text() for it in ("KMIP_CERT", "KMIP_KEY"))
    identity.flush()
    tls = {"tlsCAFile": os.environ["KMIP_CA"], "tlsCertificateKeyFile": identity.name}
    encryption = ClientEncryption(
        kms_providers={"kmip": {"endpoint": os.environ["KMIP_ADDRESS"]}},
        kms_tls_options={"kmip": tls},
        key_vault_namespace="encryption.keys",
        key_vault_client=MongoClient(os.environ.get("MONGODB_URI")),
        codec_options=CodecOptions(),
    )

# This creates a master key in Strongroom. To use an existing one, add its "keyId".
data_key = encryption.create_data_key("kmip", master_key={"delegated": True})
print("master key", encryption.get_key(data_key)["masterKey"]["keyId"])
algorithm = Algorithm.AEAD_AES_256_CBC_HMAC_SHA_512_Random
encrypted = encryption.encrypt("4111 1111 1111 1111", algorithm, key_id=data_key)
print(f"{len(encrypted)} encrypted bytes decrypt to {encryption.decrypt(encrypted)}")
