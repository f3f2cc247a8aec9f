"""Runs the recipes of the manual as they are written, and more of the `vault` CLI."""

import json

import pytest

from support import running_vault, strongroom, wait_until


def test_try_it(workspace):
    printed = workspace.follow("Try it")
    assert "\nhello\n" in printed
    assert "aes-256-gcm" in printed


def test_python_and_go(workspace):
    printed = workspace.follow("Python and Go")
    assert "4111 1111 1111 1111\n" in printed
    assert "invoice 17\n" in printed


def test_cosign(workspace):
    assert "Verified OK" in workspace.follow("cosign")
    verify = (
        "cosign verify-blob --key cosign.pub --trusted-root root.json --insecure-ignore-tlog"
        " --bundle release.bundle release.txt"
    )
    assert "Verified OK" in workspace.run(verify)
    workspace.run(f"echo changed >> release.txt; if {verify}; then exit 1; fi")


def test_opentofu(workspace):
    workspace.follow("OpenTofu state encryption")
    state = (workspace.folder / "infrastructure" / "terraform.tfstate").read_text()
    assert "encrypted_data" in json.loads(state)
    assert "horse" not in state
    output = "tofu -chdir=infrastructure output -raw password"
    strongroom("key", "rotate", "tofu-state")
    assert workspace.run(output).endswith("correct horse")
    strongroom("key", "disable", "tofu-state")
    assert "is disabled" in workspace.run(f"if {output}; then exit 1; fi")


def test_auto_unseal(workspace):
    workspace.follow("Auto-unseal for Vault")
    folder = workspace.folder
    (folder / "storage.hcl").write_text('storage "file" { path = "data" }\ndisable_mlock = true')
    options = ["-config=seal.hcl", "-config=storage.hcl"]
    with running_vault(folder, *options) as vault:
        shares = {"recovery_shares": 1, "recovery_threshold": 1}
        vault.token = token = vault.ok("PUT", "sys/init", shares)["root_token"]
        wait_until("Vault is unsealed", lambda: vault.send("GET", "sys/health")[0] == 200)
        vault.ok("PUT", "cubbyhole/note", {"text": "kept"})
    strongroom("key", "rotate", "unseal")
    with running_vault(folder, *options) as vault:
        vault.token = token
        wait_until("Vault is unsealed", lambda: vault.send("GET", "sys/health")[0] == 200)
        assert vault.ok("GET", "cubbyhole/note") == {"text": "kept"}
    assert strongroom("audit", "search", "--action", "renew_token").count("renew_token") >= 2


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("vault status", "strongroom"),
        ("HOME=$PWD vault login -no-store $VAULT_TOKEN", "Success!"),
        ("vault token lookup", "officer"),
        ("vault token capabilities transit/encrypt/k", "update"),
        ("vault secrets list", "transit/"),
        ("vault auth list", "approle/"),
        ("vault policy list", "auditor"),
        ("vault path-help transit/encrypt/k", "plaintext"),
        ("vault write -f transit/keys/listed; vault list transit/keys", "\nlisted\n"),
        ("vault write transit/keys/n auto_rotate_period=24h derived=true", "24h"),
        ("vault read transit/keys/absent || echo status $?", "No value found"),
        ("vault write -wrap-ttl=1m -f transit/random || true", "wrapping is not served"),
        ("vault token create -use-limit=1 || true", "num_uses"),
        (
            "t=$(vault token create -policy=user -ttl=10m -field=token); vault token renew $t;"
            " vault token lookup $t; vault token revoke $t; vault token lookup $t || true",
            "bad token",
        ),
        ("strongroom key create 7 --export plaintext; vault kv metadata get secret/7", "Version 1"),
    ],
)
def test_the_cli(workspace, script, expected):
    assert expected in workspace.run(script)


def test_the_cli_imports_a_key(workspace, ours):
    ours.wrapping_key()
    workspace.run("head -c 32 /dev/urandom | base64 > k; vault transit import transit/keys/mine @k")
    assert "true" in workspace.run("vault read -field=imported_key transit/keys/mine")
