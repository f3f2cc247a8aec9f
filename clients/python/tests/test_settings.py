"""Arguments, variables, and what is refused of them."""

import ssl
from pathlib import Path

import pytest

from strongroom._settings import LOCAL, Settings, address
from strongroom.problems import ConfigurationError

from .conftest import Connect


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("node1", "https://node1:8443"),
        ("127.0.0.1:9", "https://127.0.0.1:9"),
        ("https://kms.example/", "https://kms.example:8443"),
        (" https://[::1]:443 ", "https://[::1]:443"),
    ],
)
def test_addresses_are_completed(text: str, expected: str) -> None:
    assert address(text) == expected


@pytest.mark.parametrize(
    "text",
    [
        "http://node1",
        "https://node1/v1",
        "",
        "a b",
        "https://u@h",
        "h:99999",
        "h:x",
        "h?",
        "h#",
        "https://",
        "a..b",
        "xn--a",
        "h" * 64,
    ],
)
def test_addresses_are_refused(text: str) -> None:
    with pytest.raises(ConfigurationError, match="is not a valid node address"):
        address(text)


def test_variables_stand_in_for_arguments(ca: str, tmp_path: Path) -> None:
    file = tmp_path / "ca.pem"
    file.write_text(ca)
    variables = {"STRONGROOM_ADDR": "a,b:1,", "STRONGROOM_TOKEN": " t\n", "STRONGROOM_CACERT": str(file)}
    settings = Settings.of(None, None, None, variables)
    assert settings.addresses == ["https://a:8443", "https://b:1"]
    assert settings.token == "t"
    assert settings.trust.cert_store_stats()["x509_ca"] == 1
    assert "Bearer" not in repr(settings)

    # The variable may contain the certificates themselves, and arguments win.
    settings = Settings.of(["c"], "u", None, {**variables, "STRONGROOM_CACERT": ca})
    assert (settings.addresses, settings.token) == (["https://c:8443"], "u")
    context = ssl.create_default_context()
    settings = Settings.of(None, None, context, {})
    assert (settings.addresses, settings.trust) == ([LOCAL], context)
    assert settings.token is None


def test_a_bundle_may_have_more_than_certificates(ca: str, tmp_path: Path) -> None:
    bundle = tmp_path / "ca.pem"
    comment = "# Autorité de certification, Zürich\n"
    other = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n"
    for content in [
        (comment + ca + comment + ca.replace("\n", "\r\n")).encode(),
        comment.encode("latin-1") + ca.encode(),
        b"\xef\xbb\xbf" + ca.encode(),
        (other + ca).encode(),
    ]:
        bundle.write_bytes(content)
        assert Settings.of("a", None, bundle, {}).trust.cert_store_stats()["x509_ca"] == 1
    for text in [comment + ca, "\ufeff" + ca]:
        assert Settings.of("a", None, text, {}).trust.cert_store_stats()["x509_ca"] == 1


def test_a_refusal_names_the_reason_and_no_secret(connect: Connect, tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="at least one node address must be given"):
        connect([])
    with pytest.raises(ConfigurationError, match="/no/such"):
        connect("h", cacert="/no/such")
    nonsense = tmp_path / "ca.pem"
    nonsense.write_text("nonsense")
    with pytest.raises(ConfigurationError, match="the CA cannot be used"):
        connect("h", cacert=nonsense)
    with pytest.raises(ConfigurationError) as raised:
        connect("h", token="s3cret s3cret")
    assert "s3cret" not in str(raised.value)
    assert "s3cret" not in repr(connect("h", token="s3cret"))


def test_a_trusted_certificate_counts_unless_its_settings_exclude_servers(ca: str) -> None:
    def section(tag: int) -> str:
        server_auth = bytes.fromhex("06082b06010505070301")
        der = ssl.PEM_cert_to_DER_cert(ca) + bytes([0x30, 12, tag, 10]) + server_auth
        return ssl.DER_cert_to_PEM_cert(der).replace("CERTIFICATE", "TRUSTED CERTIFICATE")

    assert Settings.of("a", None, section(0x30), {}).trust.cert_store_stats()["x509_ca"] == 1
    with pytest.raises(ConfigurationError):
        Settings.of("a", None, section(0xA0), {})
