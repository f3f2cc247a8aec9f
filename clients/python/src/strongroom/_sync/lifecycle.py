# Written by generate.py from _async/lifecycle.py: change that file.
"""From one state of a key or a version to another. docs/using/lifecycle.md says what each state allows."""

from datetime import datetime, timedelta
from typing import Unpack, overload

from .._encoding import given
from .._options import Conditions
from .._request import key_path, version_path
from ..models import Key, Version
from .changes import Changes


class Lifecycle(Changes):
    """The part of `client.keys` that changes states."""

    @overload
    def activate(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def activate(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def activate(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Enable a key that is `pre_active`, before its date."""
        return self._post(key_path(name, "/activate"), Key, dry_run, conditions)

    @overload
    def suspend(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def suspend(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def suspend(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Protect nothing new until it is enabled; what exists is still processed."""
        return self._post(key_path(name, "/suspend"), Key, dry_run, conditions)

    @overload
    def disable(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def disable(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def disable(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Refuse all uses of the key, on every node, as soon as this returns."""
        return self._post(key_path(name, "/disable"), Key, dry_run, conditions)

    @overload
    def enable(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def enable(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def enable(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Allow its uses again."""
        return self._post(key_path(name, "/enable"), Key, dry_run, conditions)

    @overload
    def release_name(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def release_name(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def release_name(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Let a new key take the name of this one, which must be destroyed or scheduled for destruction."""
        return self._post(key_path(name, "/release-name"), Key, dry_run, conditions)

    @overload
    def restore_name(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def restore_name(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def restore_name(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Give a key its `former_name` back. Cancel its destruction first."""
        return self._post(key_path(name, "/restore-name"), Key, dry_run, conditions)

    @overload
    def deactivate(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def deactivate(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def deactivate(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Protect nothing new, for good; what exists is still processed."""
        return self._post(key_path(name, "/deactivate"), Key, dry_run, conditions)

    @overload
    def compromise(
        self, name: str, reason: str, *, occurred_at: datetime | None = None, **conditions: Unpack[Conditions]
    ) -> Key: ...
    @overload
    def compromise(
        self,
        name: str,
        reason: str,
        *,
        occurred_at: datetime | None = None,
        dry_run: bool,
        **conditions: Unpack[Conditions],
    ) -> Key | None: ...
    def compromise(
        self,
        name: str,
        reason: str,
        *,
        occurred_at: datetime | None = None,
        dry_run: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Key | None:
        """Somebody may know the key. For good: it only processes, and only with `accept_compromised`."""
        body = given(reason=reason, occurred_at=occurred_at)
        return self._post(key_path(name, "/compromise"), Key, dry_run, conditions, body)

    @overload
    def accept_exposure(self, name: str, reason: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def accept_exposure(
        self, name: str, reason: str, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Key | None: ...
    def accept_exposure(
        self, name: str, reason: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Key | None:
        """Keep using a key that a lost HSM exposed, and remove it from the cluster's `exposed_keys`."""
        return self._post(key_path(name, "/accept-exposure"), Key, dry_run, conditions, {"reason": reason})

    @overload
    def schedule_destruction(
        self, name: str, *, after: timedelta | None = None, force: bool = False, **conditions: Unpack[Conditions]
    ) -> Key: ...
    @overload
    def schedule_destruction(
        self,
        name: str,
        *,
        after: timedelta | None = None,
        force: bool = False,
        dry_run: bool,
        **conditions: Unpack[Conditions],
    ) -> Key | None: ...
    def schedule_destruction(
        self,
        name: str,
        *,
        after: timedelta | None = None,
        force: bool = False,
        dry_run: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Key | None:
        """Disable the key and destroy it later, after at least the cluster's minimum: what it encrypted is lost.

        What was used within `destruction_unused_for` needs `force`.
        """
        body = given(after=after, force=force)
        return self._post(key_path(name, "/schedule-destruction"), Key, dry_run, conditions, body)

    @overload
    def cancel_destruction(self, name: str, **conditions: Unpack[Conditions]) -> Key: ...
    @overload
    def cancel_destruction(self, name: str, *, dry_run: bool, **conditions: Unpack[Conditions]) -> Key | None: ...
    def cancel_destruction(self, name: str, *, dry_run: bool = False, **conditions: Unpack[Conditions]) -> Key | None:
        """Keep the key. It stays disabled until you enable it."""
        return self._post(key_path(name, "/cancel-destruction"), Key, dry_run, conditions)

    @overload
    def activate_version(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Version: ...
    @overload
    def activate_version(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Version | None: ...
    def activate_version(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Version | None:
        """Enable a version that is `pre_active`."""
        return self._post(version_path(name, version, "/activate"), Version, dry_run, conditions)

    @overload
    def suspend_version(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Version: ...
    @overload
    def suspend_version(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Version | None: ...
    def suspend_version(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Version | None:
        """Protect nothing new with one version until it is enabled. No other takes the place of the primary one."""
        return self._post(version_path(name, version, "/suspend"), Version, dry_run, conditions)

    @overload
    def disable_version(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Version: ...
    @overload
    def disable_version(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Version | None: ...
    def disable_version(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Version | None:
        """Refuse all uses of one version."""
        return self._post(version_path(name, version, "/disable"), Version, dry_run, conditions)

    @overload
    def enable_version(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Version: ...
    @overload
    def enable_version(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Version | None: ...
    def enable_version(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Version | None:
        """Allow its uses again."""
        return self._post(version_path(name, version, "/enable"), Version, dry_run, conditions)

    @overload
    def deactivate_version(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Version: ...
    @overload
    def deactivate_version(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Version | None: ...
    def deactivate_version(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Version | None:
        """Protect nothing new with one version, for good."""
        return self._post(version_path(name, version, "/deactivate"), Version, dry_run, conditions)

    @overload
    def compromise_version(
        self,
        name: str,
        version: int,
        reason: str,
        *,
        occurred_at: datetime | None = None,
        **conditions: Unpack[Conditions],
    ) -> Version: ...
    @overload
    def compromise_version(
        self,
        name: str,
        version: int,
        reason: str,
        *,
        occurred_at: datetime | None = None,
        dry_run: bool,
        **conditions: Unpack[Conditions],
    ) -> Version | None: ...
    def compromise_version(
        self,
        name: str,
        version: int,
        reason: str,
        *,
        occurred_at: datetime | None = None,
        dry_run: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Version | None:
        """Somebody may know one version. For good: it only processes, and only with `accept_compromised`."""
        body = given(reason=reason, occurred_at=occurred_at)
        return self._post(version_path(name, version, "/compromise"), Version, dry_run, conditions, body)

    @overload
    def schedule_version_destruction(
        self,
        name: str,
        version: int,
        *,
        after: timedelta | None = None,
        force: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Version: ...
    @overload
    def schedule_version_destruction(
        self,
        name: str,
        version: int,
        *,
        after: timedelta | None = None,
        force: bool = False,
        dry_run: bool,
        **conditions: Unpack[Conditions],
    ) -> Version | None: ...
    def schedule_version_destruction(
        self,
        name: str,
        version: int,
        *,
        after: timedelta | None = None,
        force: bool = False,
        dry_run: bool = False,
        **conditions: Unpack[Conditions],
    ) -> Version | None:
        """Disable one version and destroy it later."""
        body = given(after=after, force=force)
        return self._post(version_path(name, version, "/schedule-destruction"), Version, dry_run, conditions, body)

    @overload
    def cancel_version_destruction(self, name: str, version: int, **conditions: Unpack[Conditions]) -> Version: ...
    @overload
    def cancel_version_destruction(
        self, name: str, version: int, *, dry_run: bool, **conditions: Unpack[Conditions]
    ) -> Version | None: ...
    def cancel_version_destruction(
        self, name: str, version: int, *, dry_run: bool = False, **conditions: Unpack[Conditions]
    ) -> Version | None:
        """Keep the version. It stays disabled until you enable it."""
        return self._post(version_path(name, version, "/cancel-destruction"), Version, dry_run, conditions)
