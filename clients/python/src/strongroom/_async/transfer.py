"""Key material on its way in and out: import, export, and the backup of one key."""

import base64
import hashlib
from datetime import UTC, datetime
from typing import Unpack, overload

from .._encoding import given, only_bytes
from .._options import Conditions
from .._request import BackupRecipient, KeyBackup, PendingImport, Request, key_path
from ..models import ImportParameters, Key, KeyFormat, KeyMaterial, Scheme
from ..problems import ApprovalRequired, StrongroomError, Unreachable
from ..sealing import Sealed, seal
from .changes import AsyncChanges


class AsyncTransfer(AsyncChanges):
    """The part of `client.keys` that moves material. No role allows taking it out.

    A policy must permit `export_key` for an export, and `back_up_key` for a backup.
    """

    async def import_material(
        self, name: str, material: bytes, *, material_expires_at: datetime | None = None, new_version: bool = False
    ) -> Key:
        """Bring raw bytes, a seed or PKCS#8 DER into a key whose `origin` is `external`. Needs `cryptography`.

        This is `import_parameters`, `sealing.seal` and `import_sealed`, so it makes two requests, which need the
        permissions `import_parameters` and `import_key`. After an indefinite error, read the key.
        After `ApprovalRequired`, repeat the call on this client with the same arguments once it is approved.
        """
        only_bytes(material=material)
        pending = self._caller._pending_imports
        request = (self._caller._namespace, name, hashlib.sha256(material).digest(), material_expires_at, new_version)
        # An approval covers exactly these bytes, and sealing is randomized.
        if request not in pending or pending[request].expires_at <= datetime.now(UTC):
            parameters = await self.import_parameters(name)
            pending[request] = PendingImport(parameters.import_id, seal(parameters, material), parameters.expires_at)
        import_id, sealed, _ = attempt = pending.pop(request)
        try:
            return await self.import_sealed(
                name, import_id, sealed, material_expires_at=material_expires_at, new_version=new_version
            )
        except StrongroomError as error:
            if isinstance(error, ApprovalRequired):
                error.secrets = {"sealed": base64.b64encode(sealed).decode()}
            if isinstance(error, ApprovalRequired | Unreachable) or not error.is_definite:
                pending[request] = attempt
            raise

    @overload
    async def import_parameters(
        self, name: str, *, scheme: Scheme | None = None, **conditions: Unpack[Conditions]
    ) -> ImportParameters: ...
    @overload
    async def import_parameters(
        self, name: str, *, scheme: Scheme | None = None, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> ImportParameters | None: ...
    async def import_parameters(
        self, name: str, *, scheme: Scheme | None = None, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> ImportParameters | None:
        """Get a public key for one import, by `hpke-x25519` (the default), `rsa-oaep-sha256` or `rsa-aes-kwp`."""
        path = key_path(name, "/import-parameters")
        return await self._post(path, ImportParameters, dry_run, conditions, given(scheme=scheme))

    @overload
    async def import_sealed(
        self,
        name: str,
        import_id: str,
        sealed: bytes,
        *,
        material_expires_at: datetime | None = None,
        new_version: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Key: ...
    @overload
    async def import_sealed(
        self,
        name: str,
        import_id: str,
        sealed: bytes,
        *,
        material_expires_at: datetime | None = None,
        new_version: bool = False,
        dry_run: bool,
        **conditions: Unpack[Conditions],
    ) -> Key | None: ...
    async def import_sealed(
        self,
        name: str,
        import_id: str,
        sealed: bytes,
        *,
        material_expires_at: datetime | None = None,
        new_version: bool = False,
        dry_run: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Key | None:
        """Import material that is sealed as its parameters say. Other bytes than before need `new_version`."""
        body = given(import_id=import_id, material_expires_at=material_expires_at, new_version=new_version)
        return await self._post(key_path(name, "/import"), Key, dry_run, conditions, body | only_bytes(sealed=sealed))

    async def export(
        self, name: str, *, version: int | None = None, form: KeyFormat | None = None, accept_compromised: bool = False
    ) -> KeyMaterial:
        """The material of a key whose `export` is `plaintext`: PKCS#8 DER of a private key, else raw bytes."""
        body = given(version=version, format=form, accept_compromised=accept_compromised)
        return await self._caller._use(name, "/export", body, KeyMaterial)

    async def export_sealed(
        self,
        name: str,
        *,
        recipient: bytes,
        version: int | None = None,
        form: KeyFormat | None = None,
        accept_compromised: bool = False,
    ) -> Sealed:
        """The material of a key whose `export` is not `none`, for the recipient only."""
        body = given(version=version, format=form, accept_compromised=accept_compromised)
        return await self._caller._sealed(key_path(name, "/export"), body | only_bytes(recipient=recipient))

    async def backup(self, name: str, *, recipient: bytes | None = None) -> bytes:
        """The key with all its versions, encrypted for this lineage, or for the `backup_recipient` of another one."""
        body = {} if recipient is None else only_bytes(recipient=recipient)
        return (await self._caller._use(name, "/backup", body, KeyBackup)).backup

    async def backup_recipient(self) -> bytes:
        """The public key with which clusters of other lineages make backups of keys for this one."""
        return (await self._caller._ask(Request.read("/v1/backup-recipient"), BackupRecipient)).recipient

    @overload
    async def restore(self, backup: bytes, *, name: str | None = None, idempotency_key: str | None = None) -> Key: ...
    @overload
    async def restore(
        self, backup: bytes, *, name: str | None = None, dry_run: bool, idempotency_key: str | None = None
    ) -> Key | None: ...
    async def restore(
        self, backup: bytes, *, name: str | None = None, dry_run: bool = False, idempotency_key: str | None = None
    ) -> Key | None:
        """Add the key of a backup, or the versions that it lacks here. What the cluster has stays as it is."""
        return await self._post(
            "/v1/keys/restore",
            Key,
            dry_run,
            {"idempotency_key": idempotency_key},
            given(name=name, **only_bytes(backup=backup)),
        )
