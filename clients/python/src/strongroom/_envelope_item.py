"""The arguments of envelope calls, checked and copied."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass, field

from ._encoding import only_bytes
from ._request import segment


@dataclass(frozen=True, slots=True)
class EnvelopeItem:
    """An item of `encrypt_many`, `decrypt_many` or `rewrap_many`. Its fields are the single call's arguments."""

    key: str
    """A name, or `id:` and an id."""
    data: bytes = field(repr=False)
    """The plaintext to encrypt, or the envelope to decrypt or rewrap."""
    aad: bytes = b""
    local_aad: bytes = field(default=b"", repr=False)
    _: KW_ONLY
    context: bytes | None = None
    """For a derived key."""
    accept_compromised: bool = False
    to_key: str | None = None
    """Only for rewrapping, as are `to_aad` and `to_context`."""
    to_aad: bytes | None = None
    to_context: bytes | None = None

    def __post_init__(self) -> None:
        check_key(self.key)
        # A generator may refill one buffer for each item.
        if not type(self.data) is type(self.aad) is type(self.local_aad) is bytes:
            self._copy("data", "aad", "local_aad")
        if not self.context is self.to_aad is self.to_context is None:
            self._copy(*(name for name in ("context", "to_aad", "to_context") if getattr(self, name) is not None))

    def _copy(self, *names: str) -> None:
        for name in names:
            object.__setattr__(self, name, copy_bytes(name, getattr(self, name)))


def check_key(key: str) -> None:
    """Reject a key that cannot be part of a path. The cluster checks the rest."""
    if not isinstance(key, str):
        raise TypeError(f"key must be a name or `id:` and an id, not {type(key).__name__}")
    if not key.strip("."):
        segment(key)


def copy_bytes(name: str, value: bytes) -> bytes:
    """An argument that the caller can no longer change."""
    only_bytes(**{name: value})
    return bytes(value)


def checked_items(items: Iterable[EnvelopeItem]) -> list[EnvelopeItem]:
    """The items as a list."""
    found = list(items)
    for index, item in enumerate(found):
        if not isinstance(item, EnvelopeItem):
            raise TypeError(f"item {index} must be an EnvelopeItem, not {type(item).__name__}")
    return found
