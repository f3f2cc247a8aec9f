"""Encrypts a Parquet file's footer and one of its columns under different keys. Needs the variables from `env`."""

import base64

import pyarrow as pa
from pyarrow import parquet
from pyarrow.parquet import encryption
from strongroom import Client


class StrongroomKms(encryption.KmsClient):
    """Wraps the keys that pyarrow generates. A master key identifier is the name of a Strongroom key."""

    def __init__(self, client: Client) -> None:
        super().__init__()
        self._client = client

    def wrap_key(self, key_bytes: bytes, master_key_identifier: str) -> str:
        """Returns the text that pyarrow stores in the file."""
        return base64.b64encode(self._client.encrypt(master_key_identifier, key_bytes).ciphertext).decode()

    def unwrap_key(self, wrapped_key: str, master_key_identifier: str) -> bytes:
        """Fails if the caller may not decrypt with that key."""
        return self._client.decrypt(master_key_identifier, base64.b64decode(wrapped_key)).plaintext


def write(client: Client, table: pa.Table, path: str) -> None:
    """Encrypts the footer and the columns in `column_keys`. The other columns are stored in plaintext."""
    factory = encryption.CryptoFactory(lambda _: StrongroomKms(client))
    keys = encryption.EncryptionConfiguration(
        "tables", column_keys={"card-numbers": ["card"]}, data_key_length_bits=256
    )
    properties = factory.file_encryption_properties(encryption.KmsConnectionConfig(), keys)
    parquet.write_table(table, path, encryption_properties=properties)


def read(client: Client, path: str, columns: list[str] | None = None) -> pa.Table:
    """Needs the footer's key, and the keys of the requested columns."""
    # A factory that is kept would keep its decrypted keys beyond `cache_lifetime`, even once they are disabled.
    factory = encryption.CryptoFactory(lambda _: StrongroomKms(client))
    properties = factory.file_decryption_properties(encryption.KmsConnectionConfig())
    with parquet.ParquetFile(path, decryption_properties=properties) as file:
        return file.read(columns)


if __name__ == "__main__":
    with Client() as client:
        write(client, pa.table({"order": [17], "card": ["4111 1111 1111 1111"]}), "orders.parquet")
        print(read(client, "orders.parquet").to_pylist())
