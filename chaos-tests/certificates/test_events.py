"""Takes the manual's recipes through a rollover, revocations, restores and the destruction of their CA."""

import json
import os
import time
from pathlib import Path

import pytest
from cryptography import x509

from support import CLUSTER, api, caddy, load, next_served_certificate, recipe, served_certificate, shell, wait_until

FILES = {"certbot": "certbot/live/api.shop.example/cert.pem", "lego": "lego/certificates/mail.shop.example.crt"}
PROFILE = "strongroom ca profile put internal web --dns-name '*.shop.example' --max-ttl "


class Clients:
    """certbot, lego and Caddy, set up in a new folder as the manual says."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        for client in FILES:
            save = f"declare -p options ${{!REQUESTS_@}} ${{!LEGO_@}} > {client}.env"
            shell(recipe("ACME") + recipe(client) + save, folder)
        # Caddy cannot be forced to renew, so it asks for certificates that are much shorter than the profile's.
        commands = recipe("Caddy").replace("ca $directory", "issuer acme {\nlifetime 12s\ndir $directory")
        shell(recipe("ACME") + commands.replace("ca_root", "trusted_roots").replace("$secret", "$secret\n}"), folder)
        self.served: x509.Certificate | None = None

    def certificate(self, client: str) -> x509.Certificate:
        return load((self.folder / FILES[client]).read_text())

    def renews(self, client: str, *, force: bool = False) -> bool:
        """Runs the recipe's periodic command, and returns whether that replaced the certificate."""
        before = self.certificate(client)
        option = {"certbot": "--force-renewal", "lego": "--days 365"}[client] if force else ""
        # certbot would not ask again for six hours.
        forget = "sed -i /ari_retry_after/d certbot/renewal/*.conf"
        shell(f"{forget}; . ./{client}.env; {recipe(client).splitlines()[-1]} {option}", self.folder)
        return self.certificate(client) != before

    def assert_all_renew(self) -> None:
        issuer = load(api("GET /v1/cas/internal")["certificate"])
        for client in FILES:
            assert self.renews(client, force=True)
            self.certificate(client).verify_directly_issued_by(issuer)
        with caddy(os.environ["NEW_CADDY_BIN"], self.folder):
            self.served = next_served_certificate(self.served)
            self.served.verify_directly_issued_by(issuer)
            time.sleep(2)
            assert served_certificate() == self.served, "Caddy renews in a loop"

    def assert_denied(self, reason: str) -> None:
        for client in FILES:
            with pytest.raises(AssertionError, match=reason):
                self.renews(client, force=True)


def restore(folder: Path, option: str = "") -> None:
    commands = f"""
    rm -f identity backup
    strongroom backup --recipient "$(strongroom backup keygen --out identity)" --out backup
    strongroom dev kill n1 --data-dir {CLUSTER}
    rm -r {CLUSTER}/n1/data
    strongroom restore --config {CLUSTER}/n1/config.toml --from backup --identity identity \
      --operator-key {CLUSTER}/operator.pem -o json {option} > restored.json
    strongroom dev restart n1 --data-dir {CLUSTER}
    """
    shell(commands, folder)
    os.environ["STRONGROOM_TOKEN"] = json.loads((folder / "restored.json").read_text())["token"]
    wait_until(lambda: "ready" in shell("strongroom ca list &>/dev/null && echo ready || true", folder))


def test_the_recipes_survive_each_event(tmp_path: Path) -> None:
    shell(recipe("Try it") + recipe("Client certificates") + recipe("External intermediates"), tmp_path)
    clients = Clients(tmp_path / "first")
    assert not any(clients.renews(client) for client in FILES)

    shell(f"strongroom ca revoke internal --certificate first/{FILES['certbot']}", tmp_path)
    assert clients.renews("certbot"), "renewal information reports the revocation"
    shell(PROFILE + "6d", tmp_path)
    assert clients.renews("lego", force=True)
    shell(PROFILE + "20d", tmp_path)
    assert clients.renews("lego"), "six days are left"

    shell("strongroom ca rollover internal", tmp_path)
    clients.assert_all_renew()

    shell("strongroom ca certificate internal | strongroom ca revoke root --certificate -", tmp_path)
    assert api("GET /v1/cas/internal")["state"] == "revoked"
    clients.assert_denied("has been revoked")
    shell("strongroom ca rollover internal", tmp_path)
    assert clients.renews("certbot"), "renewal information reports the revoked CA"

    restore(tmp_path, "--suspend-credentials")
    shell("strongroom credential resume --all --yes", tmp_path)
    clients.assert_all_renew()

    restore(tmp_path)
    clients.assert_denied("does not exist any more")
    clients = Clients(tmp_path / "second")
    clients.assert_all_renew()
    assert_subject_rules_and_intermediates_survive(tmp_path)

    shell(
        "strongroom cluster settings --min-destruction-after 1s; strongroom key destroy ca-internal --yes --force",
        tmp_path,
    )
    wait_until(lambda: "internal" not in [ca["name"] for ca in api("GET /v1/cas")["cas"]])
    clients.assert_denied("does not exist any more")
    create = "strongroom key release-name ca-internal; strongroom ca create internal --subject CN=New --parent root"
    shell(f"{create}; {PROFILE} 20d", tmp_path)
    Clients(tmp_path / "third").assert_all_renew()


def assert_subject_rules_and_intermediates_survive(folder: Path) -> None:
    assert api("GET /v1/cas/people/profiles/developers")["subject"]["organizations"] == ["developers"]
    with pytest.raises(AssertionError, match="separate roots"):
        shell(PROFILE + "1d --organization developers", folder)
    shell("strongroom ca revoke root --certificate mesh.pem; strongroom ca rollover people", folder)
    # The restored log may lack records, so it cannot prove that a serial number is wrong.
    unknown = load((folder / "dev.pem").read_text()).serial_number ^ 1
    assert "warning" in shell(f"strongroom ca revoke people --serial {unknown:x}", folder)
    commands = recipe("Client certificates").split("\n", 1)[1] + recipe("External intermediates")
    commands += "strongroom ca certificate people >> root.pem; openssl verify -CAfile root.pem dev.pem mesh.pem"
    shell(commands, folder, me=api("GET /v1/auth/self")["principal"])
