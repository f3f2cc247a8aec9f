"""Runs the manual's recipes with real ACME clients and Vault's program, and has Go and Java check a chain."""

import contextlib
import json
import os
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from support import CLUSTER, NODES, PROGRAM, api, is_revoked, load, recipe, run, shell, wait_until

HERE = Path(__file__).parent
# The clients use n1, so the leader must be another node.
KILL = f"""
kill_the_leader() {{
  strongroom dev restart n2 --data-dir {CLUSTER}
  for attempt in $(seq 100); do strongroom cluster transfer-leader --to n2 && break; sleep 0.2; done
  test "$attempt" -lt 100
  strongroom dev kill n2 --data-dir {CLUSTER}
}}
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("manual")
    shell(recipe("Try it"), folder)
    return folder


@pytest.mark.parametrize(
    ("client", "file"),
    [("certbot", "certbot/live/api.shop.example/cert.pem"), ("lego", "lego/certificates/mail.shop.example.crt")],
    ids=["certbot", "lego"],
)
def test_a_client_obtains_renews_and_revokes_while_leaders_are_killed(folder, client, file):
    commands = recipe(client).replace(f"\n{client} ", f"\nkill_the_leader\n{client} ")
    shell(KILL + recipe("ACME") + commands, folder, STRONGROOM_ADDR=NODES[0])
    certificate = load((folder / file).read_text())
    name = certificate.subject.rfc4514_string().removeprefix("CN=") or "api.shop.example"
    issued = [it for it in api(f"GET /v1/audit/entries?name={name}")["entries"] if it["outcome"] == "done"]
    assert len(issued) == 2
    assert issued[0]["details"]["serial"] == f"{certificate.serial_number:x}"
    assert is_revoked("internal", certificate)


def test_caddy_obtains_and_renews_while_the_leader_is_killed(folder):
    port = int(os.environ["FREE_PORTS"].split(",")[0])
    shell(KILL + recipe("ACME") + recipe("Caddy") + "kill_the_leader", folder, STRONGROOM_ADDR=NODES[0])
    profile = api("GET /v1/cas/internal/profiles/web")
    limits = {field: profile[field] for field in ["requesters", "dns_names", "usages"]}
    api("PUT /v1/cas/internal/profiles/web", limits | {"max_ttl": "15s"})
    options = f"{{\nadmin off\nauto_https disable_redirects\nhttps_port {port}\n"
    options += "renew_interval 1s\ndefault_bind 127.0.0.1\n}\n"
    (folder / "Caddyfile").write_text(options + (folder / "Caddyfile").read_text())
    context, serials = ssl.create_default_context(cafile=folder / "root.pem"), set()

    def count_serials():
        with (
            contextlib.suppress(OSError),
            context.wrap_socket(
                socket.create_connection(("127.0.0.1", port)), server_hostname="app.shop.example"
            ) as tls,
        ):
            serials.add(tls.getpeercert()["serialNumber"])
        return len(serials)

    homes = dict.fromkeys(["HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME"], str(folder))
    with subprocess.Popen([os.environ["CADDY_BIN"], "run"], cwd=folder, env=os.environ | homes) as caddy:
        try:
            wait_until(lambda: count_serials() == 1)
            shell(KILL + "kill_the_leader", folder)
            before = count_serials()
            wait_until(lambda: count_serials() > before)
        finally:
            caddy.terminate()
    api("PUT /v1/cas/internal/profiles/web", limits | {"max_ttl": "20d"})


def test_vaults_program_issues_and_revokes(folder):
    printed = shell(recipe("Vault's `pki` routes"), folder)
    assert printed.count("serial_number") == 2
    assert "BEGIN EC PRIVATE KEY" in printed
    issued = json.loads(shell("vault write -format=json internal/issue/web common_name=a.shop.example", folder))["data"]
    shell(f"vault write internal/revoke serial_number={issued['serial_number']}", folder)
    assert is_revoked("internal", load(issued["certificate"]))


@pytest.mark.parametrize("command", [["go", "run", HERE / "verify.go"], ["java", HERE / "Verify.java"]])
def test_a_platform_accepts_the_chain(folder, command):
    run(*command, "root.pem", "www.pem", cwd=folder)
    run(PROGRAM, "ca", "create", f"other-{command[0]}", "--subject", "CN=Example Root")
    (folder / "other.pem").write_text(api(f"GET /v1/cas/other-{command[0]}")["certificate"])
    assert run(*command, "other.pem", "www.pem", cwd=folder, check=False).returncode == 1
