# Written by generate.py from _async/agreement.py: change that file.
"""Secrets that are agreed on, encapsulated or derived."""

from typing import Literal

from .._encoding import given, only_bytes
from .._request import key_path
from ..models import Derived, SharedSecret
from ..sealing import Sealed
from .uses import Uses

Version = int | Literal["primary"]
"""Required once a key has had several versions, because each gives another secret."""


class Agreement(Uses):
    """The part of the client that makes shared secrets."""

    def agree(self, key: str, public_key: bytes | str, *, version: Version | None = None) -> SharedSecret:
        """ECDH with a public key: raw, SPKI in DER, or the text of PEM. Derive keys from the secret; it is not one."""
        return self._use(key, "/agree", given(public_key=public_key, version=version), SharedSecret)

    def encapsulate(self, key: str) -> SharedSecret:
        """Make a secret, and the `ciphertext` from which `decapsulate` gets it again."""
        return self._use(key, "/encapsulate", {}, SharedSecret)

    def decapsulate(
        self, key: str, ciphertext: bytes, *, version: Version | None = None, accept_compromised: bool = False
    ) -> SharedSecret:
        """The secret of a ciphertext. A wrong version or a changed ciphertext gives another secret, and no error."""
        body = given(version=version, accept_compromised=accept_compromised, **only_bytes(ciphertext=ciphertext))
        return self._use(key, "/decapsulate", body, SharedSecret)

    def derive(self, key: str, context: bytes, *, bits: int = 256, version: Version | None = None) -> Derived:
        """HKDF-SHA-256 of a key whose purpose is `derive`. The same version and context give the same bytes."""
        return self._use(key, "/derive", given(bits=bits, version=version, **only_bytes(context=context)), Derived)

    def agree_sealed(
        self, key: str, public_key: bytes | str, *, recipient: bytes, version: Version | None = None
    ) -> Sealed:
        """`agree`, for the recipient only."""
        body = given(public_key=public_key, version=version, **only_bytes(recipient=recipient))
        return self._sealed(key_path(key, "/agree"), body)

    def encapsulate_sealed(self, key: str, *, recipient: bytes) -> Sealed:
        """`encapsulate`, for the recipient only."""
        return self._sealed(key_path(key, "/encapsulate"), only_bytes(recipient=recipient))

    def decapsulate_sealed(
        self,
        key: str,
        ciphertext: bytes,
        *,
        recipient: bytes,
        version: Version | None = None,
        accept_compromised: bool = False,
    ) -> Sealed:
        """`decapsulate`, for the recipient only."""
        body = given(version=version, accept_compromised=accept_compromised)
        body |= only_bytes(ciphertext=ciphertext, recipient=recipient)
        return self._sealed(key_path(key, "/decapsulate"), body)

    def derive_sealed(
        self, key: str, context: bytes, *, recipient: bytes, bits: int = 256, version: Version | None = None
    ) -> Sealed:
        """`derive`, for the recipient only."""
        body = given(bits=bits, version=version, **only_bytes(context=context, recipient=recipient))
        return self._sealed(key_path(key, "/derive"), body)
