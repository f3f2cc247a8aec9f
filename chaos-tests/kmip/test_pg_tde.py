"""Sends the requests that we read in the source of pg_tde and its library kmipclient. PostgreSQL is not run."""

import os
import uuid

import pytest
from kmip.core.enums import CryptographicAlgorithm, KeyFormatType, ObjectType, Operation, State

from messages import attributes, key_block, name, one

AES = CryptographicAlgorithm.AES
REQUESTED = [
    "State",
    "Name",
    "Operation Policy Name",
    "Cryptographic Algorithm",
    "Cryptographic Length",
    "Cryptographic Usage Mask",
]


@pytest.mark.parametrize("bits", [128, 256])
def test_a_principal_key_is_stored_and_fetched_without_activation(server, bits):
    key = os.urandom(bits // 8)
    named = {"Name": name(f"principal-{uuid.uuid4()}")}
    search = {"Object Type": ObjectType.SYMMETRIC_KEY, **named}
    assert server.locate(search, [("MAXIMUM_ITEMS", 256)]) == []
    values = {**named, "Cryptographic Algorithm": AES, "Cryptographic Length": bits}
    server.register(ObjectType.SYMMETRIC_KEY, "SYMMETRIC_KEY", key_block(KeyFormatType.RAW, key, AES, bits), values)
    (uid,) = server.locate(search, [("MAXIMUM_ITEMS", 256)])
    identifier = ("UNIQUE_IDENTIFIER", uid)
    names = [("ATTRIBUTE_NAME", attribute) for attribute in REQUESTED]
    fetched, described = server.batch([(Operation.GET, [identifier]), (Operation.GET_ATTRIBUTES, [identifier, *names])])
    assert one(fetched, "KEY_MATERIAL") == key
    assert attributes({"State": State.PRE_ACTIVE})[0] in described
