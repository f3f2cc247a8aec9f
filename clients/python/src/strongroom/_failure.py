"""Why an attempt has no answer, and what it may have done."""

import ssl
from dataclasses import dataclass
from enum import Enum, auto

import httpx

AUTHORITY_UNKNOWN = (2, 7, 18, 19, 20, 21)
"""OpenSSL's codes for a certificate that no trusted authority signed: `X509_V_ERR_...` in `x509_vfy.h`."""


class Happened(Enum):
    """What an attempt without an answer did."""

    NOTHING = auto()
    """The request was not sent."""
    HOPELESS = auto()
    """The same, and waiting does not help: one side does not trust the other, or the client is closed."""
    UNKNOWN = auto()
    """The request was sent: a change may have happened."""


@dataclass(frozen=True, slots=True)
class Failure:
    """An attempt without an answer."""

    happened: Happened
    why: str


def judge(error: httpx.HTTPError | OSError, distrust: str) -> Failure:
    """What an error of the connection means. `distrust` is the text for a certificate of an unknown authority."""
    why = str(error) or type(error).__name__
    if isinstance(error, httpx.ConnectError) and (refusal := tls_refusal(error)):
        if isinstance(refusal, ssl.SSLCertVerificationError):
            is_unknown = refusal.verify_code in AUTHORITY_UNKNOWN
            why = distrust if is_unknown else f"the node's certificate was rejected: {refusal.verify_message}"
        return Failure(Happened.HOPELESS, why)
    if isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout | httpx.LocalProtocolError):
        return Failure(Happened.NOTHING, why)
    return Failure(Happened.UNKNOWN, why)


def tls_refusal(error: BaseException | None) -> ssl.SSLError | None:
    """Why TLS itself refused. A node that ends during the handshake is something else."""
    while error is not None:
        if isinstance(error, ssl.SSLError):
            is_end = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
            return None if is_end else error
        error = error.__cause__ or error.__context__
    return None
