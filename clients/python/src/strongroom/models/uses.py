"""Uses of keys: the items of batches, and the results."""

from dataclasses import dataclass, field

from .._encoding import TakesBytes
from ..problems import Problem
from .words import Encoding, Scheme


@dataclass(frozen=True, slots=True)
class Encrypt(TakesBytes):
    """An item of `encrypt_batch`. `aad` is not secret; only who gives the same `aad` can decrypt."""

    plaintext: bytes = field(repr=False)
    aad: bytes = b""
    scheme: Scheme | None = None
    """For RSA keys."""
    version: int | None = None
    """For `aes-256-siv`."""
    context: bytes | None = None
    """For a derived key."""


@dataclass(frozen=True, slots=True)
class Decrypt(TakesBytes):
    """An item of `decrypt_batch`."""

    ciphertext: bytes
    aad: bytes = b""
    scheme: Scheme | None = None
    """For RSA keys, as `version` is."""
    version: int | None = None
    accept_compromised: bool = False
    context: bytes | None = None
    """For a derived key."""


@dataclass(frozen=True, slots=True)
class Reencrypt(TakesBytes):
    """An item of `reencrypt_batch`. Without `to_key` and `to_aad`, key and `aad` stay as they are."""

    ciphertext: bytes
    aad: bytes = b""
    to_key: str | None = None
    to_aad: bytes | None = None
    accept_compromised: bool = False
    context: bytes | None = None
    """For a derived key."""
    to_context: bytes | None = None


@dataclass(frozen=True, slots=True)
class Ciphertext:
    """The answer to encrypt and reencrypt. A ciphertext names its key and version itself, but for one of RSA."""

    ciphertext: bytes
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    compromised: bool = False
    """From reencrypt: the key or the version of the old ciphertext is compromised."""
    cluster: str | None = field(default=None, compare=False)
    """From reencrypt: the id of the cluster, which a restore changes."""


@dataclass(frozen=True, slots=True)
class Plaintext:
    """The answer to decrypt."""

    plaintext: bytes = field(repr=False)
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    compromised: bool = False
    """The key or the version is compromised: do not trust the result."""


@dataclass(frozen=True, slots=True)
class DataKey:
    """A new key for data that you encrypt yourself. Keep the ciphertext beside the data; `decrypt` opens it."""

    ciphertext: bytes
    key: str
    version: int
    plaintext: bytes | None = field(default=None, repr=False)
    """`None` after `wrapped_only`."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class DataKeyPair:
    """A new key pair. The cluster does not keep it."""

    public_key: bytes
    """SubjectPublicKeyInfo in DER."""
    wrapped_private_key: bytes
    """`decrypt` opens it."""
    key: str
    version: int
    private_key: bytes | None = field(default=None, repr=False)
    """PKCS#8 in DER. `None` after `wrapped_only`."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class Sign(TakesBytes):
    """An item of `sign_batch`: a `message` or its `digest`."""

    message: bytes | None = field(default=None, repr=False)
    digest: bytes | None = None
    scheme: Scheme | None = None
    encoding: Encoding | None = None
    context: bytes = b""
    version: int | None = None
    """The primary version if absent."""
    salt_length: str | None = None
    """For RSA-PSS: `hash`, `auto` or a number of bytes."""


@dataclass(frozen=True, slots=True)
class Verify(TakesBytes):
    """An item of `verify_batch`: a signature with all that it was made of."""

    signature: bytes
    message: bytes | None = field(default=None, repr=False)
    digest: bytes | None = None
    scheme: Scheme | None = None
    encoding: Encoding | None = None
    context: bytes = b""
    version: int | None = None
    accept_compromised: bool = False
    salt_length: str | None = None
    """For RSA-PSS: `hash`, `auto` or a number of bytes."""


@dataclass(frozen=True, slots=True)
class MakeMac(TakesBytes):
    """An item of `mac_batch`."""

    message: bytes = field(repr=False)
    version: int | None = None


@dataclass(frozen=True, slots=True)
class VerifyMac(TakesBytes):
    """An item of `verify_mac_batch`."""

    mac: bytes
    message: bytes = field(repr=False)
    version: int | None = None
    accept_compromised: bool = False


@dataclass(frozen=True, slots=True)
class Signature:
    """The answer to sign."""

    signature: bytes
    """With the encoding `jws`, the ASCII of the last part of a JWS."""
    key: str
    version: int
    scheme: Scheme
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    public_key: bytes | None = None
    """For a derived key, the context's SubjectPublicKeyInfo in DER."""


@dataclass(frozen=True, slots=True)
class Mac:
    """The answer to mac."""

    mac: bytes
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class Verified:
    """Whether a signature or a MAC is valid. As a condition it is `valid`."""

    valid: bool
    key: str
    version: int | None = None
    """The version that made it; `None` when none did."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    compromised: bool = False
    """The key or the version is compromised: do not trust the result."""
    problem: Problem | None = None
    """In a batch: why this item was not checked. It is not valid then."""

    def __bool__(self) -> bool:
        # Or `if client.verify(...)` would accept every forgery.
        return self.valid


@dataclass(frozen=True, slots=True)
class SharedSecret:
    """The answer to agree, encapsulate and decapsulate."""

    shared_secret: bytes = field(repr=False)
    key: str
    version: int
    ciphertext: bytes = b""
    """From encapsulate only: what `decapsulate` takes."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    compromised: bool = False
    """The key or the version is compromised: do not trust the result."""


@dataclass(frozen=True, slots=True)
class Derived:
    """A derived key. The same version and context always give the same one."""

    derived: bytes = field(repr=False)
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class Wrapped:
    """Key material under a wrapping key."""

    wrapped: bytes
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class KeyMaterial:
    """Key material that was unwrapped or exported."""

    key_material: bytes = field(repr=False)
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
    compromised: bool = False
    """The key or the version is compromised: do not trust the result."""


@dataclass(frozen=True, slots=True)
class Csr:
    """A certificate signing request (PKCS#10)."""

    csr: str
    """PEM."""
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""
