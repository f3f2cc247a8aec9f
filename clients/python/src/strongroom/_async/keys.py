"""Keys and their versions."""

from collections.abc import AsyncIterator
from typing import Unpack, overload

from .._encoding import without_none
from .._options import Conditions, Creation, Linking, Update, VersionLinking, creation, linking, update, version_linking
from .._request import Request, consistency, key_path, label_query
from ..models import Algorithm, Certificate, Key, KeyOrder, KeyState, PublicKey, Version
from .lifecycle import AsyncLifecycle
from .transfer import AsyncTransfer


class AsyncKeys(AsyncLifecycle, AsyncTransfer):
    """`client.keys`.

    Every change takes an `idempotency_key`, to repeat a call that may have succeeded; a `revision`, to be refused if
    the key has changed since then; and `dry_run=True`, to check everything, change nothing and return `None`.
    """

    @overload
    async def create(self, name: str, **options: Unpack[Creation]) -> Key: ...
    @overload
    async def create(self, name: str, *, dry_run: bool, **options: Unpack[Creation]) -> Key | None: ...
    async def create(self, name: str, *, dry_run: bool = False, **options: Unpack[Creation]) -> Key | None:
        """Create a key, `aes-256-gcm` by default. With `rotation_period` the cluster rotates it by itself."""
        return await self._caller._change(creation(name, options, dry_run), Key)

    @overload
    async def link(self, name: str, *, token: str, **options: Unpack[Linking]) -> Key: ...
    @overload
    async def link(self, name: str, *, token: str, dry_run: bool, **options: Unpack[Linking]) -> Key | None: ...
    async def link(self, name: str, *, token: str, dry_run: bool = False, **options: Unpack[Linking]) -> Key | None:
        """Create a key whose RSA or ECDSA private key stays in the signing token `token`."""
        return await self._caller._change(linking(name, token, options, dry_run), Key)

    @overload
    async def link_version(self, name: str, *, token: str, **options: Unpack[VersionLinking]) -> Key: ...
    @overload
    async def link_version(
        self, name: str, *, token: str, dry_run: bool, **options: Unpack[VersionLinking]
    ) -> Key | None: ...
    async def link_version(
        self, name: str, *, token: str, dry_run: bool = False, **options: Unpack[VersionLinking]
    ) -> Key | None:
        """Add another private key to a linked key, as a new version. This replaces `rotate`."""
        return await self._caller._change(version_linking(name, token, options, dry_run), Key)

    async def read(self, name: str, *, stale: bool = False) -> Key:
        """The key as it is now. With `stale`, as the asked node knows it, which works without a quorum."""
        return await self._caller._ask(Request.read(key_path(name), consistency(stale)), Key)

    def list(
        self,
        *,
        state: KeyState | None = None,
        algorithm: Algorithm | None = None,
        label: str | tuple[str, str] | None = None,
        owner: str | None = None,
        order_by: KeyOrder | None = None,
        stale: bool = False,
    ) -> AsyncIterator[Key]:
        """All keys that match, by name or `order_by`. Pages are read as they are needed, so changes may show in them.

        `label` is `"name=value"`, or a tuple of both.
        """
        query = {
            "state": state,
            "algorithm": algorithm,
            "label": None if label is None else label_query(label),
            "owner": owner,
            "order_by": order_by,
        }
        return self._caller._pages(Key, "/v1/keys", "keys", {**without_none(query), **consistency(stale)})

    def versions(self, name: str, *, stale: bool = False) -> AsyncIterator[Version]:
        """All versions of a key."""
        return self._caller._pages(Version, key_path(name, "/versions"), "versions", consistency(stale))

    @overload
    async def update(self, name: str, **options: Unpack[Update]) -> Key: ...
    @overload
    async def update(self, name: str, *, dry_run: bool, **options: Unpack[Update]) -> Key | None: ...
    async def update(self, name: str, *, dry_run: bool = False, **options: Unpack[Update]) -> Key | None:
        """Change what is given, take away what `clear` names, and leave the rest. A label that is `None` is removed."""
        return await self._caller._change(update(name, options, dry_run), Key)

    @overload
    async def rotate(self, name: str, *, stage: bool = False, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    async def rotate(
        self, name: str, *, stage: bool = False, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Key | None: ...
    async def rotate(
        self, name: str, *, stage: bool = False, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Key | None:
        """Add a version, which protects from now on. Older versions still process.

        With `stage`, the version is published in the JWKS but becomes primary only with `set_primary`.
        """
        return await self._post(key_path(name, "/rotate"), Key, dry_run, conditions, {"stage": True} if stage else None)

    @overload
    async def set_primary(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    async def set_primary(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Key | None: ...
    async def set_primary(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Key | None:
        """Choose the version that protects."""
        return await self._post(key_path(name, "/primary"), Key, dry_run, conditions, {"version": version})

    async def public_key(self, name: str, *, version: int | None = None, stale: bool = False) -> PublicKey:
        """The public key of the primary version, or of this one."""
        query = consistency(stale) | ({} if version is None else {"version": str(version)})
        return await self._caller._ask(Request.read(key_path(name, "/public-key"), query), PublicKey)

    def certificates(self, name: str, *, stale: bool = False) -> AsyncIterator[Certificate]:
        """The chains that are stored with a key, by version."""
        return self._caller._pages(Certificate, key_path(name, "/certificates"), "certificates", consistency(stale))

    @overload
    async def store_certificate(self, name: str, pem: str, **conditions: Unpack[Conditions]) -> Certificate: ...
    @overload
    async def store_certificate(
        self, name: str, pem: str, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Certificate | None: ...
    async def store_certificate(
        self, name: str, pem: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Certificate | None:
        """Store a chain, in any order, with the version that it certifies. It replaces an earlier one."""
        return await self._post(key_path(name, "/certificates"), Certificate, dry_run, conditions, {"pem": pem})
