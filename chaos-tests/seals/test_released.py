"""Opens the node that release 0.5.0 sealed with a real Vault. A mock with that Vault's key replaces it."""

import base64
import json
import secrets
import tarfile
from pathlib import Path

import requests
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from clouds import Cloud, Json, RejectionError, Request
from nodes import Node, Site

ARCHIVE = Path(__file__).parent.parent / "tests/released/stored/04bc471/sealed.tgz"
PREFIX = "vault:v1:"
NONCE_BYTES = 12


class Transit(Cloud):
    """Serves the first version of the key `transit/seal`, from Vault's backup of it."""

    def __init__(self, site: Site, backup: str) -> None:
        super().__init__(site)
        key = json.loads(base64.b64decode(backup))["policy"]["keys"]["1"]["key"]
        self.cipher = AESGCM(base64.b64decode(key))

    def answer(self, request: Request) -> Json:
        associated_data = base64.b64decode(request.fields.get("associated_data", ""))
        if request.path == "/v1/transit/decrypt/seal":
            sealed = base64.b64decode(request.fields["ciphertext"].removeprefix(PREFIX))
            plaintext = self.cipher.decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], associated_data)
            return {"data": {"plaintext": base64.b64encode(plaintext).decode()}}
        if request.path == "/v1/transit/encrypt/seal":
            nonce = secrets.token_bytes(NONCE_BYTES)
            sealed = nonce + self.cipher.encrypt(nonce, base64.b64decode(request.fields["plaintext"]), associated_data)
            return {"data": {"ciphertext": PREFIX + base64.b64encode(sealed).decode()}}
        raise RejectionError(404, {"errors": []})


def test_a_sealed_node_of_0_5_decrypts(site: Site) -> None:
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(site.root, filter="data")
    stored = site.root / "node"
    expected = json.loads((stored / "sealed.json").read_text())
    with Transit(site, expected["vault_backup"]) as vault:
        node = Node(site, "one", None)
        node.volume = stored / "data"
        node.token = stored / "token"
        node.api = "127.0.0.1:26500"
        node.peers = "127.0.0.1:26501"
        seal = {"kind": "vault", "key": "transit/seal", "endpoint": vault.url}
        node.configure(seal | {"ca_file": vault.ca_file, "token_file": vault.token_file})
        node.start().await_serving()
        response = requests.post(
            f"https://{node.api}/v1/keys/k/decrypt",
            json={"ciphertext": expected["ciphertext"]},
            headers={"Authorization": f"Bearer {expected['token']}"},
            verify=str(stored / "ca.pem"),
            timeout=60,
        )
        assert response.ok, response.text
