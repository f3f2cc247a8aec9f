"""Key material under a wrapping key, in forms that other products read."""

from .._encoding import given, only_bytes
from .._request import key_path
from ..models import KeyFormat, KeyMaterial, Scheme, Wrapped
from ..sealing import Sealed
from .uses import AsyncUses


class AsyncWrapping(AsyncUses):
    """The part of the client that wraps and unwraps."""

    async def wrap(self, key: str, key_material: bytes, *, scheme: Scheme | None = None) -> Wrapped:
        """Wrap up to 8 KiB of material of your own."""
        return await self._use(key, "/wrap", given(scheme=scheme, **only_bytes(key_material=key_material)), Wrapped)

    async def wrap_key(
        self,
        key: str,
        exported: str,
        *,
        form: KeyFormat | None = None,
        scheme: Scheme | None = None,
        azure_kid: str | None = None,
    ) -> Wrapped:
        """Wrap the primary version of the key `exported` under `key`. That also needs `export_key` for it.

        With `azure_kid`, the identifier of `key` in Azure Key Vault, the result is the content of a `.byok` file.
        """
        body = given(key=exported, format=form, scheme=scheme, azure_kid=azure_kid)
        return await self._use(key, "/wrap", body, Wrapped)

    async def unwrap(
        self,
        key: str,
        wrapped: bytes,
        *,
        scheme: Scheme | None = None,
        version: int | None = None,
        accept_compromised: bool = False,
    ) -> KeyMaterial:
        """Unwrap with one version, or with all that may process."""
        body = given(scheme=scheme, version=version, accept_compromised=accept_compromised)
        return await self._use(key, "/unwrap", body | only_bytes(wrapped=wrapped), KeyMaterial)

    async def unwrap_sealed(
        self,
        key: str,
        wrapped: bytes,
        *,
        recipient: bytes,
        scheme: Scheme | None = None,
        version: int | None = None,
        accept_compromised: bool = False,
    ) -> Sealed:
        """`unwrap`, for the recipient only."""
        body = given(scheme=scheme, version=version, accept_compromised=accept_compromised)
        return await self._sealed(key_path(key, "/unwrap"), body | only_bytes(wrapped=wrapped, recipient=recipient))
