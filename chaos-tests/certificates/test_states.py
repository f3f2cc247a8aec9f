"""What a CA's state, `doctor` and `ca expiring` report, and what a restore keeps of it."""

import json
import os
from pathlib import Path

import pytest

from acme_client import Client
from support import (
    CLUSTER,
    PROGRAM,
    api,
    create_ca,
    is_revoked,
    issue,
    load,
    put_profile,
    request,
    run,
    send,
    shell,
    sign_intermediate,
    wait_until,
)

CONFIG = CLUSTER / "n1/config.toml"
OPERATOR = f"--operator-key {CLUSTER}/operator.pem"
INCOMPLETE = "certificates may be missing"


def cli(line: str, *, check: bool = True) -> str:
    return run(PROGRAM, *line.split(), check=check).stdout


def assert_state(ca: dict, state: str) -> None:
    """The API, the command line and an attempt to issue must agree."""
    assert api(f"GET /v1/cas/{ca['name']}")["state"] == state
    shown = cli(f"ca show {ca['name']} -o wide")
    assert state in shown
    assert ("issues" in shown) == (state == "enabled")
    if state == "enabled":
        issue(ca)
    else:
        with pytest.raises(AssertionError):
            issue(ca)


def restart() -> None:
    cli(f"dev restart n1 --data-dir {CLUSTER}")
    wait_until(lambda: run(PROGRAM, "ca", "list", check=False).returncode == 0)


def restore(folder: Path, options: str) -> None:
    commands = f"""
    strongroom dev kill n1 --data-dir {CLUSTER}
    rm -r {CLUSTER}/n1/data
    strongroom restore --config {CONFIG} --identity identity {OPERATOR} -o json {options} > restored.json
    """
    shell(commands, folder)
    os.environ["STRONGROOM_TOKEN"] = json.loads((folder / "restored.json").read_text())["token"]
    restart()


def test_an_external_ca_awaits_its_certificate() -> None:
    assert_state(create_ca(external=True), "awaiting_certificate")


def test_a_disabled_ca_signs_nothing() -> None:
    ca = create_ca()
    cli(f"key disable {ca['key']}")
    assert_state(ca, "disabled")
    assert "signs nothing" in cli(f"ca show {ca['name']} -o wide")


def test_a_frozen_namespace_stops_its_cas() -> None:
    cli("namespace create cold")
    cli("ca create a --subject CN=a --namespace cold")
    cli("namespace freeze cold --yes")
    assert "frozen" in cli("ca list --namespace cold")
    assert "issues" not in cli("ca show a --namespace cold -o wide")


def test_a_ca_reaches_its_limit() -> None:
    ca = create_ca()
    cli(f"key update {ca['key']} --max-uses 3")
    for _ in range(api(f"GET /v1/keys/{ca['key']}")["limits_left"]["uses"]):
        assert_state(ca, "enabled")
    assert_state(ca, "limit_reached")
    cli(f"key update {ca['key']} --max-uses none")
    assert_state(ca, "enabled")


def test_doctor_reports_a_revoked_ca_until_its_rollover() -> None:
    root = create_ca()
    ca = create_ca(parent=root["name"])
    api(f"POST /v1/cas/{root['name']}/revoke", {"certificate": ca["certificate"]})
    assert_state(ca, "revoked")
    assert f"{ca['name']} in default has a revoked chain" in cli("doctor -o json", check=False)
    cli(f"ca rollover {ca['name']}")
    assert_state(ca, "enabled")
    assert ca["name"] not in cli("doctor -o json", check=False)


def test_expiring_lists_external_intermediates() -> None:
    root = create_ca()
    for ca in [root, create_ca(parent=root["name"])]:
        assert INCOMPLETE not in cli(f"ca expiring {ca['name']}")
    mesh = sign_intermediate(root, request(common_name="Mesh"), dns_domains=["mesh.example"], ttl="5d")
    assert "CN=Mesh" in cli(f"ca expiring {root['name']}")
    api(f"POST /v1/cas/{root['name']}/revoke", {"serial": mesh["serial"]})
    assert "CN=Mesh" not in cli(f"ca expiring {root['name']}")


def test_a_revoked_intermediate_stays_ended_without_its_parent(tmp_path: Path) -> None:
    root = create_ca()
    ca, sibling = create_ca(parent=root["name"]), create_ca(parent=root["name"])
    shell('strongroom backup --recipient "$(strongroom backup keygen --out identity)" --out backup', tmp_path)
    api(f"POST /v1/cas/{root['name']}/revoke", {"certificate": ca["certificate"]})
    cli("cluster settings --min-destruction-after 1s")
    cli(f"key destroy {root['key']} --yes --force")
    wait_until(lambda: send(f"GET /v1/cas/{root['name']}").status_code == 404)
    assert_state(ca, "deactivated")
    assert "Its parent was destroyed" in cli("doctor -o json", check=False)
    shell(f"strongroom backup tombstones {OPERATOR} --out list", tmp_path)

    restore(tmp_path, "--from backup --tombstones list")
    for restored, state in [(ca, "deactivated"), (sibling, "enabled")]:
        put_profile(restored["name"])
        assert_state(restored, state)
    assert not send(f"POST /v1/cas/{ca['name']}/rollover").ok
    cli(f"key enable {ca['key']} --version 1", check=False)
    assert_state(ca, "deactivated")


def test_increments_restore_the_records_of_cas_and_openid(tmp_path: Path) -> None:
    recipient = shell("mkdir backups; strongroom backup keygen --out identity 2>/dev/null", tmp_path).strip()
    section = f"\n[backup]\ninterval = '1h'\nfolder = '{tmp_path}/backups'\nrecipients = ['{recipient}']\n"
    CONFIG.write_text(CONFIG.read_text().replace("[api]\n", "[api]\nissuer_url = 'https://kms.example'\n") + section)
    restart()
    shell(f"strongroom recovery-kit create --shares 2 --threshold 2 --out kit {OPERATOR}", tmp_path)
    wait_until(lambda: run(PROGRAM, "cluster", "settings", "--backup-before-use", "true", check=False).returncode == 0)

    root, people = create_ca(), create_ca()
    subject = {"common_names": ["dev-*"], "organizations": ["developers"]}
    put_profile(people["name"], usages=["client"], subject=subject)
    mesh = sign_intermediate(root, request(common_name="Mesh"), dns_domains=["mesh.example"])
    client = Client(root, "a.shop.example")
    assert client.register(contact=["mailto:ops@shop.example"]).ok
    for name in ["kept", "withdrawn"]:
        key = api("POST /v1/keys", {"name": name, "algorithm": "ecdsa-p256"})
        api(f"PUT /v1/openid-keys/{key['id']}")
    api(f"DELETE /v1/openid-keys/{key['id']}")
    # Once this version is published, every earlier change is backed up.
    cli("key rotate kept")
    wait_until(lambda: len(api("GET /v1/openid-jwks")["keys"]) == 2)
    published = api("GET /v1/openid-jwks")

    restore(tmp_path, "--from backups --suspend-credentials")
    cli("credential resume --all --yes")
    assert all(key in api("GET /v1/openid-jwks")["keys"] for key in published["keys"])
    assert "withdrawn" not in cli("jwt openid-key list")
    assert client.send(client.kid).json()["contact"] == ["mailto:ops@shop.example"]
    client.obtain(client.order("a.shop.example"))
    assert api(f"GET /v1/cas/{people['name']}/profiles/web")["subject"]["organizations"] == ["developers"]
    with pytest.raises(AssertionError, match="separate roots"):
        put_profile(root["name"], usages=["client"], subject=subject)
    with pytest.raises(AssertionError, match="separate roots"):
        sign_intermediate(people, request(common_name="Mesh"), dns_domains=["mesh.example"])
    api(f"POST /v1/cas/{root['name']}/revoke", {"serial": mesh["serial"]})
    assert is_revoked(root["name"], load(mesh["certificate"]))
    assert INCOMPLETE in cli(f"ca expiring {root['name']}")

    (tmp_path / "backups").rename(tmp_path / "moved")
    assert_state(create_ca(), "awaiting_backup")
