"""Signatures are bytes here. The API writes them in base64, or with the encoding `jws` as a JWS has them."""

from dataclasses import dataclass

from ._encoding import given_fields, reader
from .models import Scheme, Sign, Signature, Verified, Verify
from .problems import Problem

from_base64 = reader(bytes)


@dataclass(frozen=True, slots=True)
class SignatureAnswer:
    """What the cluster answers to sign."""

    signature: str
    key: str
    version: int
    scheme: Scheme
    receipt: int | None = None
    public_key: bytes | None = None

    def to(self, item: Sign) -> Signature:
        """The signature that `item` asked for."""
        signature = self.signature.encode() if item.encoding == "jws" else from_base64(self.signature)
        return Signature(signature, self.key, self.version, self.scheme, self.receipt, self.public_key)


def verdicts(key: str, results: list[Verified | Problem]) -> list[Verified]:
    """An exception is true as a condition, so `all` would take a problem for a valid signature."""
    return [Verified(False, key, receipt=it.receipt, problem=it) if isinstance(it, Problem) else it for it in results]


def verification(item: Verify) -> dict[str, object]:
    """The body of a request to verify."""
    # Latin-1 takes any bytes: the cluster says what is wrong with them.
    text = {"signature": str(item.signature, "latin-1")} if item.encoding == "jws" else {}
    return {**given_fields(item), **text}
