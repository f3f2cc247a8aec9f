# Written by generate.py from _async/signing.py: change that file.
"""Signatures, MACs, hashes, and what a key signs for X.509."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta

from .. import _jwt
from .._batch import items_of
from .._encoding import given, only_bytes
from .._request import Digest, Jwks, Request
from .._signature import SignatureAnswer, verdicts, verification
from ..models import (
    Certificate,
    Csr,
    Encoding,
    HashAlgorithm,
    Mac,
    MakeMac,
    Scheme,
    Sign,
    Signature,
    Verified,
    Verify,
    VerifyMac,
)
from ..problems import Problem
from .uses import Uses


class Signing(Uses):
    """The part of the client that signs and authenticates."""

    def sign(
        self,
        key: str,
        message: bytes | None = None,
        *,
        digest: bytes | None = None,
        scheme: Scheme | None = None,
        encoding: Encoding | None = None,
        context: bytes = b"",
        version: int | None = None,
        salt_length: str | None = None,
    ) -> Signature:
        """Sign a message of up to 64 KiB, or the digest of any. `context` is for `ml-dsa` and `ed25519ph`.

        The primary version signs, unless you name another `version`.
        """
        item = Sign(message, digest, scheme, encoding, context, version, salt_length)
        return (self._use(key, "/sign", item, SignatureAnswer)).to(item)

    def sign_jwt(
        self,
        key: str,
        claims: Mapping[str, object],
        *,
        ttl: timedelta | None = None,
        headers: Mapping[str, object] | None = None,
        version: int | None = None,
    ) -> str:
        """A complete JWT whose `kid` and `alg` match the JWKS. It takes one request and the permission `sign`.

        Adds `iat`, and `exp` after `ttl` (one hour by default), unless `claims` has them. Adds no `iss`.
        """
        body = _jwt.request_body(claims, ttl, headers or {}, version)
        return (self._use(key, "/sign-jwt", body, _jwt.SignedJwt)).jwt

    def verify(
        self,
        key: str,
        message: bytes | None = None,
        *,
        signature: bytes,
        digest: bytes | None = None,
        scheme: Scheme | None = None,
        encoding: Encoding | None = None,
        context: bytes = b"",
        version: int | None = None,
        accept_compromised: bool = False,
        salt_length: str | None = None,
    ) -> Verified:
        """Check a signature with one version, or with all that may process. A wrong one is no error: it is false."""
        item = Verify(signature, message, digest, scheme, encoding, context, version, accept_compromised, salt_length)
        return self._use(key, "/verify", verification(item), Verified)

    def mac(self, key: str, message: bytes, *, version: int | None = None) -> Mac:
        """Make the HMAC of up to 64 KiB."""
        return self._use(key, "/mac", MakeMac(message, version), Mac)

    def verify_mac(
        self, key: str, message: bytes, *, mac: bytes, version: int | None = None, accept_compromised: bool = False
    ) -> Verified:
        """Check a MAC, as `verify` checks a signature."""
        return self._use(key, "/verify-mac", VerifyMac(mac, message, version, accept_compromised), Verified)

    def sign_batch(self, key: str, items: Iterable[Sign | bytes]) -> list[Signature | Problem]:
        """Sign any number of items, as `encrypt_batch` encrypts them."""
        asked = items_of(Sign, items)
        results = self._batch(SignatureAnswer, key, "/sign", asked)
        return [it if isinstance(it, Problem) else it.to(item) for item, it in zip(asked, results, strict=True)]

    def verify_batch(self, key: str, items: Iterable[Verify]) -> list[Verified]:
        """Check any number of signatures. An item that fails is not valid, and its result has the `problem`."""
        return verdicts(key, self._batch(Verified, key, "/verify", [verification(item) for item in items]))

    def mac_batch(self, key: str, items: Iterable[MakeMac | bytes]) -> list[Mac | Problem]:
        """Make any number of MACs, as `encrypt_batch` encrypts."""
        return self._batch(Mac, key, "/mac", items_of(MakeMac, items))

    def verify_mac_batch(self, key: str, items: Iterable[VerifyMac]) -> list[Verified]:
        """Check any number of MACs, as `verify_batch` checks signatures."""
        return verdicts(key, self._batch(Verified, key, "/verify-mac", list(items)))

    def hash(self, message: bytes, *, algorithm: HashAlgorithm = "sha-256") -> bytes:
        """The digest of a message."""
        request = Request.use("/v1/hash", given(algorithm=algorithm, **only_bytes(message=message)))
        return (self._ask(request, Digest)).digest

    def csr(self, key: str, subject: str, *, san: Sequence[str] = ()) -> Csr:
        """Ask for a certificate of the primary version. A subject is `CN=shop,O=Example`, a name `dns:shop.example`."""
        return self._use(key, "/csr", {"subject": subject, "san": san}, Csr)

    def self_signed_certificate(
        self, key: str, subject: str, *, ttl: timedelta, san: Sequence[str] = (), ca: bool = False
    ) -> Certificate:
        """Have the primary version sign its own certificate. `keys.store_certificate` keeps it with the key."""
        body = {"self_signed": given(subject=subject, san=san, ttl=ttl, ca=ca)}
        return self._use(key, "/certificates", body, Certificate)

    def jwks(self) -> list[dict[str, str]]:
        """The JSON Web Keys of the keys with the label `jwks=true`, as the asked node knows them. Needs no token."""
        return (self._ask(Request.read("/v1/jwks"), Jwks)).keys
