"""X.509 and JSON Web Tokens: what others check with the public key alone."""

import json
import os
import ssl
import subprocess
import time
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

import httpx
import jwt
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from strongroom.models import Algorithm, Scheme

from pairs import load, url_safe
from trial import Key, Trial

DAY = timedelta(days=1)
SUBJECT = "CN=shop,O=Müller\\, Söhne,C=DE"
NAMES: dict[str, x509.GeneralName] = {
    "dns:shop.example": x509.DNSName("shop.example"),
    "ip:192.0.2.1": x509.IPAddress(ip_address("192.0.2.1")),
    "ip:2001:db8::1": x509.IPAddress(ip_address("2001:db8::1")),
    "uri:spiffe://example/shop": x509.UniformResourceIdentifier("spiffe://example/shop"),
    "email:shop@shop.example": x509.RFC822Name("shop@shop.example"),
}
JOSE: dict[Algorithm, dict[str, Scheme]] = {
    "rsa-2048": {"PS256": "rsa-pss-sha256", "RS256": "rsa-pkcs1-sha256", "PS384": "rsa-pss-sha384"},
    "ecdsa-p256": {"ES256": "ecdsa-sha256"},
    "ecdsa-p384": {"ES384": "ecdsa-sha384"},
    "ecdsa-p521": {"ES512": "ecdsa-sha512"},
    "ecdsa-secp256k1": {"ES256K": "ecdsa-sha256"},
    "ed25519": {"EdDSA": "ed25519"},
}
PUBLISHED_SECONDS_MAX = 30


def x509_by(trial: Trial, key: Key) -> None:
    """A request and a self-signed certificate are validly signed, and say what was asked for."""
    request = x509.load_pem_x509_csr(trial.client.csr(key.name, SUBJECT, san=list(NAMES)).csr.encode())
    trial.same(f"signature of the request of {key.name}", request.is_signature_valid, True)
    made = trial.client.self_signed_certificate(key.name, SUBJECT, ttl=DAY, san=list(NAMES), ca=True)
    certificate = x509.load_pem_x509_certificate(made.certificate.encode())
    certificate.verify_directly_issued_by(certificate)
    trial.same(f"end of the certificate of {key.name}", certificate.not_valid_after_utc, made.not_after)
    trial.same(
        f"{key.name} is a CA", certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca, True
    )
    for signed in (request, certificate):
        spki = signed.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        names = list(signed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value)
        expected = (load(key.algorithm, key.material).spki, SUBJECT, list(NAMES.values()))
        trial.same(f"{type(signed).__name__} of {key.name}", (spki, signed.subject.rfc4514_string(), names), expected)


def chain(trial: Trial) -> None:
    """A CA answers a request, and the cluster keeps its chain as it is."""
    key, authority = trial.generated("ecdsa-p384"), ec.generate_private_key(ec.SECP256R1())
    request = x509.load_pem_x509_csr(trial.client.csr(key.name, SUBJECT).csr.encode())
    issuer, now = x509.Name.from_rfc4514_string("CN=authority"), datetime.now(UTC).replace(microsecond=0)
    issued = [
        x509.CertificateBuilder(issuer, subject, public, x509.random_serial_number(), now, now + DAY).sign(
            authority, SHA256()
        )
        for subject, public in [(request.subject, request.public_key()), (issuer, authority.public_key())]
    ]
    trial.client.keys.store_certificate(key.name, b"".join(it.public_bytes(Encoding.PEM) for it in issued).decode())
    (stored,) = trial.client.keys.certificates(key.name)
    trial.same("stored chain", x509.load_pem_x509_certificates(stored.certificate.encode()), issued)
    trial.same("what is said of it", (stored.subject, stored.not_after), (SUBJECT, now + DAY))


def tokens(trial: Trial) -> None:
    """PyJWT accepts tokens by the JWKS, and the cluster those that PyJWT signed."""
    client, claims = trial.client, {"sub": "shop"}
    for algorithm, schemes in JOSE.items():
        key = trial.generated(algorithm)
        client.keys.update(key.name, labels={"jwks": "true"})
        kid = f"{key.name}:1"
        for alg, scheme in schemes.items():
            if algorithm.startswith("rsa") and alg != "PS256":
                client.keys.update(key.name, labels={"jwt-alg": alg})
            jwk = jwt.PyJWK(_published(client.addresses[0], kid))
            trial.same(f"`jwt sign` with {alg}", jwt.decode(_jwt_sign(key), jwk, [alg])["sub"], "shop")
            signed = b".".join(url_safe(json.dumps(part).encode()) for part in [{"alg": alg, "kid": kid}, claims])
            token = signed + b"." + client.sign(key.name, signed, encoding="jws").signature
            trial.same(f"token of {alg}", jwt.decode(token, jwk, [alg]), claims)
            theirs = jwt.encode(claims, load(algorithm, key.material).private, alg).encode()
            signed, _, signature = theirs.rpartition(b".")
            result = client.verify(key.name, signed, signature=signature, scheme=scheme, encoding="jws")
            trial.same(f"{key.name} verifies a token of {alg}", result.valid, True)
        client.keys.update(key.name, labels={"jwks": None})


def staged_rotation(trial: Trial) -> None:
    """A JWKS that was fetched after staging verifies the tokens from before and after the promotion."""
    key, address = trial.generated("rsa-2048"), trial.client.addresses[0]
    trial.client.keys.update(key.name, labels={"jwks": "true"})
    _cli("key", "rotate", key.name, "--stage")
    cached = jwt.PyJWKSet([_published(address, f"{key.name}:{version}") for version in (1, 2)])
    before = _jwt_sign(key)
    trial.client.keys.set_primary(key.name, 2)
    for token, version in [(before, 1), (_jwt_sign(key), 2), (_jwt_sign(key, "--version", "1"), 1)]:
        kid = jwt.get_unverified_header(token)["kid"]
        trial.same("kid", kid, f"{key.name}:{version}")
        trial.same(f"token of {kid}", jwt.decode(token, cached[kid], ["PS256"])["sub"], "shop")
    encryption = _published(address, f"{key.name}:2:enc")
    trial.same("entry for encryption", (encryption["use"], encryption.get("alg")), ("enc", None))


def _jwt_sign(key: Key, *options: str) -> str:
    return _cli("jwt", "sign", "--key", key.name, *options, stdin='{"sub": "shop"}')


def _cli(*arguments: str, stdin: str = "") -> str:
    command = [os.environ["STRONGROOM_BIN"], *arguments]
    return subprocess.check_output(command, input=stdin, text=True).strip()  # noqa: S603


def _published(address: str, kid: str) -> dict[str, str]:
    """Without a token. A node answers from its own state, which may be behind."""
    trust = ssl.create_default_context(cafile=os.environ["STRONGROOM_CACERT"])
    until = time.monotonic() + PUBLISHED_SECONDS_MAX
    while time.monotonic() < until:
        keys: list[dict[str, str]] = httpx.get(f"{address}/v1/jwks", verify=trust, trust_env=False).json()["keys"]
        if found := [jwk for jwk in keys if jwk["kid"] == kid]:
            return found[0]
    raise AssertionError(f"{kid} is not published")
