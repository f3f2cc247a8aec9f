"""Why an attempt has no answer, and what it may have done."""

import ssl
from dataclasses import dataclass
from enum import Enum, auto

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
    is_timeout: bool = False


def judge(error: OSError, distrust: str, *, is_sent: bool) -> Failure:
    """What an error of the connection means. `distrust` is the text for a certificate of an unknown authority."""
    why = str(error) or type(error).__name__
    # A node that ends during the handshake has not refused it.
    is_end = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
    if is_sent or is_end or not isinstance(error, ssl.SSLError):
        return Failure(Happened.UNKNOWN if is_sent else Happened.NOTHING, why, isinstance(error, TimeoutError))
    if isinstance(error, ssl.SSLCertVerificationError):
        is_unknown = error.verify_code in AUTHORITY_UNKNOWN
        why = distrust if is_unknown else f"the node's certificate was rejected: {error.verify_message}"
    return Failure(Happened.HOPELESS, why)
