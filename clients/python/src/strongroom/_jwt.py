"""The header and claims of a JWT (RFC 7519)."""

import base64
import json
import time
from collections.abc import Mapping
from datetime import datetime, timedelta

from .models import PublicKey, Scheme
from .problems import UnsupportedForKey

RSA_SCHEMES: dict[str, Scheme] = {
    "PS256": "rsa-pss-sha256",
    "PS384": "rsa-pss-sha384",
    "PS512": "rsa-pss-sha512",
    "RS256": "rsa-pkcs1-sha256",
    "RS384": "rsa-pkcs1-sha384",
    "RS512": "rsa-pkcs1-sha512",
}
"""For every other `alg`, the key's default scheme is the right one."""


def payload(claims: Mapping[str, object], ttl: timedelta | None) -> bytes:
    """The second part of a JWT, with `iat` and `exp` unless the claims have them."""
    if ttl is not None and "exp" in claims:
        raise ValueError("pass either `ttl` or the claim `exp`, not both")
    ttl = timedelta(hours=1) if ttl is None else ttl
    if ttl < timedelta(seconds=1):
        raise ValueError(f"ttl must be at least one second, not {ttl}")
    now = int(time.time())
    complete: dict[str, object] = {"iat": now, "exp": now + int(ttl.total_seconds()), **claims}
    for name in complete.keys() & {"iat", "nbf", "exp"}:
        value = complete[name]
        if isinstance(value, datetime) and value.utcoffset() is not None:
            complete[name] = int(value.timestamp())
        elif type(value) not in (int, float):
            raise TypeError(f"the claim `{name}` must be seconds since 1970 or a datetime with a time zone")
    return _part(complete)


def header(key: PublicKey, extra: Mapping[str, object]) -> bytes:
    """The first part of a JWT, with `alg` and `kid` as the JWKS has them."""
    if key.jwk.get("use") == "enc" or "alg" not in key.jwk:
        detail = f"this {key.algorithm} key cannot sign JWTs: its JWK has no signature algorithm"
        raise UnsupportedForKey({"code": UnsupportedForKey.code, "detail": detail})
    return _part({"typ": "JWT", **extra, "alg": key.jwk["alg"], "kid": key.jwk["kid"]})


def _part(document: Mapping[str, object]) -> bytes:
    text = json.dumps(document, separators=(",", ":"), allow_nan=False)
    return base64.urlsafe_b64encode(text.encode()).rstrip(b"=")
