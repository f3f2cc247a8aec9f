"""The options of `keys.create`, `keys.link` and `keys.update`, and the requests that they become."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict, get_args

from ._encoding import without_none
from ._request import Request, key_path
from .models import Algorithm, Export, KeyDerivation, Origin, Protection, Purpose

Clearable = Literal[
    "rotation_jitter",
    "retire_after",
    "activate_at",
    "deactivate_at",
    "expires_at",
    "material_expires_at",
    "max_uses",
    "max_bytes",
    "destruction_unused_for",
]
NESTED = {
    "rotation_period": ("rotation", "period"),
    "rotation_jitter": ("rotation", "jitter"),
    "retire_after": ("rotation", "retire_after"),
    "max_uses": ("limits", "uses"),
    "max_bytes": ("limits", "bytes"),
}
"""Where an option stands in the body, if not under its own name."""


class Conditions(TypedDict, total=False):
    """What every change of a key takes besides."""

    revision: int | None
    """Refuse the change (`RevisionMismatch`) if the key has changed since it had this revision."""
    idempotency_key: str | None
    """To repeat a change that may have happened: the cluster makes it once."""


class Changeable(TypedDict, total=False):
    """What is set at the creation of a key, or later. `None` is as if it was not given."""

    description: str | None
    deletion_protection: bool | None
    activate_at: datetime | None
    """Until then the key is `pre_active`."""
    deactivate_at: datetime | None
    expires_at: datetime | None
    """Then the key is destroyed; with deletion protection it is disabled. An update can only postpone it."""
    max_uses: int | None
    """How often all versions together may protect."""
    max_bytes: int | None
    destruction_unused_for: timedelta | None
    """What was used within this time is destroyed only with `force`."""


class Rotating(TypedDict, total=False):
    """The automatic rotation, which a linked key cannot have."""

    rotation_period: timedelta | None
    rotation_jitter: timedelta | None
    """Each rotation comes earlier by a random time up to this."""
    retire_after: timedelta | None
    """A version is disabled this long after it was replaced."""


class NewKey(Changeable, total=False):
    """What a new key takes, whether it is created or linked."""

    labels: Mapping[str, str] | None
    idempotency_key: str | None


class Creation(NewKey, Rotating, total=False):
    """What `keys.create` takes."""

    algorithm: Algorithm | None
    purpose: Purpose | None
    export: Export | None
    """Whether the material may leave the cluster. It cannot be changed later."""
    exportable: bool | None
    """`True` is `export="sealed"`."""
    origin: Origin | None
    """A key that is `external` waits for `import_material`."""
    protection: Protection | None
    """With `hsm`, every use unwraps the key in the HSM, and no node keeps it in memory."""
    derivation: KeyDerivation | None
    """With `context` or `convergent`, each operation needs a `context`, which selects a separate key."""
    public_key: str | None
    """A public key in PEM, for a key that only verifies and encrypts."""


class Update(Changeable, Rotating, Conditions, total=False):
    """What `keys.update` takes."""

    labels: Mapping[str, str | None] | None
    stop_rotation: bool
    material_expires_at: datetime | None
    """Of the primary version: only a later time."""
    decrypt_from: int | None
    """The oldest version that may process."""
    protect_from: int | None
    """The oldest version that may protect."""
    policy_only: bool | None
    """From then on only its own policies permit using and changing it, this option too."""
    clear: Iterable[Clearable]
    """The options to take away."""


class TokenObject(TypedDict, total=False):
    """A private key in a signing token. Give either `object` or `object_id`."""

    object: str | None
    """Its label."""
    object_id: str | None
    """Its `CKA_ID`, in hexadecimal."""
    public_key_hash: str | None
    """Fail unless its public key has this hash, in hexadecimal."""
    consent: Mapping[str, bytes] | None
    """The operators' `statement` and `signatures`, for a private key that the cluster has or once had."""


class Linking(TokenObject, NewKey, total=False):
    """What `keys.link` takes."""


class VersionLinking(TokenObject, Conditions, total=False):
    """What `keys.link_version` takes."""

    stage: bool | None
    """Publish the version, but make it primary only with `set_primary`."""


def linking(name: str, token: str, options: Linking, dry_run: bool) -> Request:
    """The request that creates a linked key."""
    return _link(key_path(name, "/link"), token, _known(options, Linking.__optional_keys__), dry_run)


def version_linking(name: str, token: str, options: VersionLinking, dry_run: bool) -> Request:
    """The request that adds a version to a linked key."""
    return _link(key_path(name, "/link-version"), token, _known(options, VersionLinking.__optional_keys__), dry_run)


def _link(path: str, token: str, values: dict[str, Any], dry_run: bool) -> Request:
    conditions = {condition: values.pop(condition, None) for condition in Conditions.__optional_keys__}
    link = {"token": token} | {
        field: values.pop(field) for field in sorted(TokenObject.__optional_keys__ & values.keys())
    }
    return Request.change("POST", path, {"link": link, **_body(values)}, dry_run=dry_run, **conditions)


def creation(name: str, options: Creation, dry_run: bool) -> Request:
    """The request that creates a key."""
    values = _known(options, Creation.__optional_keys__)
    key = values.pop("idempotency_key", None)
    return Request.change("POST", "/v1/keys", {"name": name, **_body(values)}, idempotency_key=key, dry_run=dry_run)


def update(name: str, options: Update, dry_run: bool) -> Request:
    """The merge patch that changes a key."""
    values = _known(options, Update.__optional_keys__)
    conditions = {condition: values.pop(condition, None) for condition in Conditions.__optional_keys__}
    stops_rotation = values.pop("stop_rotation", False)
    for option in values.pop("clear", ()):
        if option not in get_args(Clearable):
            raise ValueError(f"clear must be a list of names from {', '.join(get_args(Clearable))}; got {option!r}")
        if values.setdefault(option, None) is not None:
            raise ValueError(f"{option} must not be both set and listed in `clear`")
    body = _body(values) | ({"rotation": None} if stops_rotation else {})
    return Request.change("PATCH", key_path(name), body, dry_run=dry_run, **conditions)


def _known(options: Mapping[str, object], known: frozenset[str]) -> dict[str, Any]:
    if unknown := sorted(options.keys() - known):
        raise TypeError(f"unexpected keyword argument {unknown[0]!r}")
    return without_none(options)


def _body(values: Mapping[str, object]) -> dict[str, Any]:
    body: dict[str, Any] = {}
    for option, value in values.items():
        if option in NESTED:
            outer, inner = NESTED[option]
            body.setdefault(outer, {})[inner] = value
        else:
            body[option] = value
    return body
