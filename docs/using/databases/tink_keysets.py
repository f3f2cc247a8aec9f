"""Keeps one Tink keyset for each tenant, encrypted under that tenant's key. Needs the variables from `aws.env`."""

from pathlib import Path

import boto3
import tink
from cachetools.func import ttl_cache
from tink import aead, proto_keyset_format
from tink.integration import awskms

aead.register()


class TenantKeysets:
    """Encrypts locally. A tenant is the name of a Strongroom key, and of the file with its keyset."""

    def __init__(self, folder: Path, max_age_seconds: float = 60) -> None:
        self._folder = folder
        self._kms = boto3.client("kms")
        # An expired keyset is dropped before it is reloaded, and errors are not cached. So a disabled
        # key stops working here too. Do not keep a primitive anywhere else.
        self._primitive = ttl_cache(maxsize=10_000, ttl=max_age_seconds)(self._load)

    def create(self, tenant: str) -> None:
        """Stores a new keyset. Fails if the tenant has one, because replacing it would lose their data."""
        keyset = tink.new_keyset_handle(aead.aead_key_templates.AES256_GCM)
        encrypted = proto_keyset_format.serialize_encrypted(keyset, self._tenant_key(tenant), tenant.encode())
        with (self._folder / f"{tenant}.keyset").open("xb") as file:
            file.write(encrypted)

    def encrypt(self, tenant: str, plaintext: bytes, associated_data: bytes) -> bytes:
        """Asks the cluster only if the keyset is not loaded or has expired."""
        return self._primitive(tenant).encrypt(plaintext, associated_data)

    def decrypt(self, tenant: str, ciphertext: bytes, associated_data: bytes) -> bytes:
        """Raises `TinkError` for another tenant's ciphertext, or for other associated data."""
        return self._primitive(tenant).decrypt(ciphertext, associated_data)

    def _load(self, tenant: str) -> aead.Aead:
        key = self._tenant_key(tenant)
        encrypted = (self._folder / f"{tenant}.keyset").read_bytes()
        return proto_keyset_format.parse_encrypted(encrypted, key, tenant.encode()).primitive(aead.Aead)

    def _tenant_key(self, tenant: str) -> aead.Aead:
        arn = self._kms.describe_key(KeyId=f"alias/{tenant}")["KeyMetadata"]["Arn"]
        return awskms.new_client(boto3_client=self._kms).get_aead(f"aws-kms://{arn}")


if __name__ == "__main__":
    keysets = TenantKeysets(Path())
    keysets.create("tenant-7")
    stored = keysets.encrypt("tenant-7", b"4111 1111 1111 1111", b"row 1")
    print(keysets.decrypt("tenant-7", stored, b"row 1").decode())
