"""Runs certbot against CAs whose keys stay in the signing token `release`, before and after a rollover."""

from support import NODES, PROGRAM, api, fetch_list, load, put_profile, recipe, run, send, shell

CREATE = """
strongroom ca create root --subject 'CN=Example Root' --token release --object root
strongroom ca create internal --subject 'CN=Example Internal' --parent root --token release --object internal
strongroom ca certificate root > root.pem
"""
VERIFY = "openssl verify -CAfile root.pem -untrusted certbot/live/*/chain.pem certbot/live/*/cert.pem"
CERTBOT = "--non-interactive --config-dir certbot --work-dir certbot --logs-dir certbot"


def test_certbot_obtains_revokes_and_renews(tmp_path):
    def certbot(arguments):
        shell(f"certbot {arguments} {CERTBOT}", tmp_path, REQUESTS_CA_BUNDLE=str(tmp_path / "ca.pem"))

    def checked_certificate(version):
        assert "cert.pem: OK" in shell(VERIFY, tmp_path)
        ca = api("GET /v1/cas/internal")
        assert (ca["version"], api(f"GET /v1/keys/{ca['key']}")["origin"]) == (version, "linked")
        certificate = load((tmp_path / "certbot/live/api.shop.example/cert.pem").read_text())
        certificate.verify_directly_issued_by(load(ca["certificate"]))
        return certificate, load(ca["certificate"]).public_key()

    shell(CREATE, tmp_path)
    put_profile("internal", max_ttl="20d")
    shell(recipe("ACME") + recipe("certbot"), tmp_path, STRONGROOM_ADDR=NODES[0])
    old, old_key = checked_certificate(1)

    refused = send("POST /v1/cas/internal/rollover")
    assert (refused.status_code, "linked" in refused.text) == (422, True), refused.text
    run(PROGRAM, "ca", "rollover", "internal", "--token", "release", "--object", "next")
    certbot("revoke --cert-name api.shop.example --no-delete-after-revoke")
    # The account was bound before the rollover.
    certbot("renew --force-renewal --no-random-sleep-on-renew")
    _, new_key = checked_certificate(2)
    assert new_key != old_key

    old_list = fetch_list("internal", 1)
    assert old_list.is_signature_valid(old_key)
    assert [entry.serial_number for entry in old_list] == [old.serial_number]
    new_list = fetch_list("internal", 2)
    assert new_list.is_signature_valid(new_key)
    assert len(new_list) == 0
