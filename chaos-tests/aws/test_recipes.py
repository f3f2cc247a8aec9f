"""Runs the recipes of the manual as they are written."""

import json
import os

import pytest

from support import DOCS, Workspace, running_vault, strongroom, wait_until


@pytest.fixture(scope="module")
def workspace(tmp_path_factory):
    manual = (DOCS / "using" / "aws-kms.md").read_text()
    return Workspace(tmp_path_factory.mktemp("workspace"), manual, "STRONGROOM_AWS_CLIENTS_PATH")


def test_try_it(workspace):
    assert "\nhello\n" in workspace.follow("Try it")


@pytest.mark.parametrize("heading", ["boto3 and the AWS Encryption SDK", "Go", "Java"])
def test_sdks(workspace, heading):
    assert "invoice 17\n" in workspace.follow(heading)


def test_node(workspace):
    printed = workspace.follow("Node.js")
    assert "invoice 17\n" in printed
    assert "signature is valid: true\n" in printed


def test_sops(workspace):
    assert "correct horse" in workspace.follow("SOPS")
    assert "horse" not in (workspace.folder / "secrets.yaml").read_text()


def test_cosign(workspace):
    assert "Verified OK" in workspace.follow("cosign")


def test_opentofu(workspace):
    workspace.follow("OpenTofu state encryption")
    assert "encrypted_data" in json.loads((workspace.folder / "infrastructure" / "terraform.tfstate").read_text())
    strongroom("key", "rotate", "tofu-state")
    assert workspace.run("tofu -chdir=infrastructure output -raw password").endswith("correct horse")


def test_auto_unseal(workspace):
    workspace.follow("Auto-unseal for Vault")
    (workspace.folder / "storage.hcl").write_text('storage "file" { path = "data" }\ndisable_mlock = true')
    options = [workspace.folder, "-config=seal.hcl", "-config=storage.hcl"]
    variables = {name: value for name, value in os.environ.items() if name.startswith("AWS_")}
    with running_vault(*options, **variables) as vault:
        vault.ok("PUT", "sys/init", {"recovery_shares": 1, "recovery_threshold": 1})
    strongroom("key", "rotate", "unseal")
    with running_vault(*options, **variables) as vault:
        wait_until("Vault is unsealed", lambda: vault.send("GET", "sys/health")[0] == 200)
