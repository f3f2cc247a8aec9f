"""Runs the manual's recipe for Tink through rotation, disabling and an unreachable cluster."""

import json
import os
import shutil

import pytest
import tink
from botocore.exceptions import EndpointConnectionError

from support import PORTS, strongroom, wait_until
from tink_keysets import TenantKeysets

LONGER_THAN_THE_TEST = 3600


@pytest.fixture
def keysets(tmp_path, monkeypatch):
    """Keysets that never expire. The rest of the test has only the role `user`."""
    created = strongroom("access-key", "create", tmp_path.name, "--role", "user", "-o", "json")
    access_key = json.JSONDecoder().raw_decode(created)[0]
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", access_key["access_key_id"])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", access_key["secret_access_key"])
    # boto3 keeps the credentials of its first client.
    monkeypatch.setattr("boto3.DEFAULT_SESSION", None)
    return TenantKeysets(tmp_path, LONGER_THAN_THE_TEST)


def new_tenant(keysets):
    tenant = f"tenant-{os.urandom(4).hex()}"
    strongroom("key", "create", tenant)
    keysets.create(tenant)
    return tenant


def is_refused(keysets, tenant):
    try:
        keysets.encrypt(tenant, b"4111", b"row 1")
    except tink.TinkError as error:
        return "DisabledException" in str(error)
    return False


def test_the_recipe(workspace):
    assert "4111 1111 1111 1111\n" in workspace.follow("Tink")


def test_data_is_bound_to_its_tenant_and_row(keysets, tmp_path):
    tenant = new_tenant(keysets)
    other = new_tenant(keysets)
    stored = keysets.encrypt(tenant, b"4111", b"row 1")
    for reader, row in [(tenant, b"row 2"), (other, b"row 1")]:
        with pytest.raises(tink.TinkError):
            keysets.decrypt(reader, stored, row)
    shutil.copy(tmp_path / f"{tenant}.keyset", tmp_path / f"{other}.keyset")
    with pytest.raises(tink.TinkError, match="IncorrectKey"):
        TenantKeysets(tmp_path).decrypt(other, stored, b"row 1")


def test_data_survives_a_rotation_and_a_repeated_creation(keysets, tmp_path):
    tenant = new_tenant(keysets)
    stored = keysets.encrypt(tenant, b"4111", b"row 1")
    strongroom("key", "rotate", tenant)
    with pytest.raises(FileExistsError):
        keysets.create(tenant)
    assert TenantKeysets(tmp_path).decrypt(tenant, stored, b"row 1") == b"4111"


def test_disabling_a_key_stops_its_tenant_once_the_keyset_expires(keysets, tmp_path):
    tenant = new_tenant(keysets)
    other = new_tenant(keysets)
    expiring = TenantKeysets(tmp_path, max_age_seconds=1)
    stored = keysets.encrypt(tenant, b"4111", b"row 1")
    assert expiring.decrypt(tenant, stored, b"row 1") == b"4111"
    strongroom("key", "disable", tenant)
    assert keysets.decrypt(tenant, stored, b"row 1") == b"4111"
    wait_until("the keyset is dropped", lambda: is_refused(expiring, tenant))
    with pytest.raises(tink.TinkError, match="DisabledException"):
        expiring.decrypt(tenant, stored, b"row 1")
    assert not is_refused(expiring, other)
    strongroom("key", "enable", tenant)
    assert expiring.decrypt(tenant, stored, b"row 1") == b"4111"


def test_an_expired_keyset_is_not_used_while_the_cluster_is_unreachable(keysets, tmp_path, monkeypatch):
    tenant = new_tenant(keysets)
    expiring = TenantKeysets(tmp_path, max_age_seconds=1)
    expiring.encrypt(tenant, b"4111", b"row 1")
    monkeypatch.setenv("AWS_ENDPOINT_URL_KMS", f"https://127.0.0.1:{PORTS[0]}")
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    expiring._kms = TenantKeysets(tmp_path)._kms

    def fails():
        try:
            expiring.encrypt(tenant, b"4111", b"row 1")
        except EndpointConnectionError:
            return True
        return False

    wait_until("the keyset is dropped", fails)
    assert fails()
