"""Manages transit keys with Terraform's Vault provider, in its default settings."""

import re

from support import MANUAL, strongroom
from terraform import Terraform

CONFIGURATION = re.search(r"(?s)\n### Terraform and OpenTofu\n.*?```hcl\n(.*?)```", MANUAL)[1]
USES = """
resource "vault_transit_secret_backend_key" "signing" {
  backend          = "transit"
  name             = "signing"
  type             = "ecdsa-p256"
  deletion_allowed = true
}
data "vault_transit_encrypt" "value" {
  backend   = "transit"
  key       = vault_transit_secret_backend_key.orders.name
  plaintext = "hello"
}
data "vault_transit_decrypt" "value" {
  backend    = "transit"
  key        = vault_transit_secret_backend_key.orders.name
  ciphertext = data.vault_transit_encrypt.value.ciphertext
}
output "plaintext" { value = nonsensitive(data.vault_transit_decrypt.value.plaintext) }
"""


def test_apply_replace_destroy_and_apply_again(tmp_path, ours):
    terraform, ids = Terraform(tmp_path, "vault"), set()

    def apply(configuration, kind):
        assert terraform.apply(configuration + USES) == {"plaintext": "hello"}
        assert ours.read("keys/orders")["type"] == kind
        ids.add(re.search(r'"id": "(\w+)"', strongroom("key", "show", "orders", "-o", "json"))[1])

    apply(CONFIGURATION, "aes256-gcm96")
    apply(CONFIGURATION.replace("aes256-gcm96", "chacha20-poly1305"), "chacha20-poly1305")
    terraform.destroy()
    assert ours.send("LIST", "transit/keys")[0] == 404
    apply(CONFIGURATION, "aes256-gcm96")
    assert len(ids) == 3
