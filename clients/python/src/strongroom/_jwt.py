"""The request to sign a JWT (RFC 7519)."""

import json
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from ._encoding import given

EXACT_INTEGERS = range(-(2**63), 2**64)
"""The cluster would round any other."""


@dataclass(frozen=True, slots=True)
class SignedJwt:
    """The response."""

    jwt: str = field(repr=False)


def request_body(
    claims: Mapping[str, object], ttl: timedelta | None, headers: Mapping[str, object], version: int | None
) -> dict[str, object]:
    """The body of the request, with the claims `iat` and `exp` unless `claims` has them."""
    if reserved := sorted(headers.keys() & {"alg", "kid", "b64"}):
        raise ValueError(f"headers must not contain {', '.join(reserved)}: these fields are reserved")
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
    return given(
        claims=_as_json(complete), headers=_as_json(headers) or None, version=version, omit_issuer="iss" not in claims
    )


def _as_json(document: Mapping[str, object]) -> object:
    """Reject what is not JSON. Elsewhere in a request, bytes and times would become text in the API's formats."""
    return json.loads(json.dumps(dict(document), allow_nan=False), parse_int=_exact_integer)


def _exact_integer(text: str) -> int:
    if (value := int(text)) not in EXACT_INTEGERS:
        raise ValueError("an integer in a JWT must fit into 64 bits: pass a larger one as a string")
    return value
