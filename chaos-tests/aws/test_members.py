"""Checks every input member of botocore's service model: none may be ignored unless the manual says so.

A member with a value of the wrong type is rejected only if the server reads that member. The compiler
rejects a member that is read but never used, and `test_operations.py` checks the effects.
"""

import json
import re

import botocore.session
import pytest

from clients import error
from support import DOCS
from test_access import send, signed

MODEL = botocore.session.get_session().get_service_model("kms")
MANUAL = (DOCS / "using" / "aws-kms.md").read_text()
IGNORED = set(re.findall(r"`(\w+)`", re.search(r"\n\| ignored members \|.*", MANUAL)[0]))
REJECTED = "^Serialization|^UnsupportedOperation|is not supported"
NOT_SERVED = re.compile("CustomKeyStore|ReplicateKey|UpdatePrimaryRegion")


def sample(name, shape, key):
    """A value of the right type."""
    if shape.type_name == "structure":
        return {member: sample(member, shape.members[member], key) for member in shape.required_members}
    if shape.type_name == "list":
        return [sample(name, shape.member, key)]
    if shape.type_name == "string":
        return shape.enum[0] if shape.enum else {"AliasName": "alias/sample"}.get(name, key)
    return {"blob": "AAAA", "boolean": False, "integer": 32, "map": {}, "timestamp": 0}[shape.type_name]


def wrongly_typed(shape, key):
    """Yields the name of each member, also of nested ones, with a value of `shape` in which only it is wrong."""
    if shape.type_name == "list":
        yield from ((name, [value]) for name, value in wrongly_typed(shape.member, key))
    elif shape.type_name == "structure":
        valid = sample("", shape, key)
        for name, member in shape.members.items():
            yield name, valid | {name: 1.5 if member.type_name != "timestamp" else [1]}
            yield from ((inner, valid | {name: value}) for inner, value in wrongly_typed(member, key))


@pytest.mark.parametrize("operation", MODEL.operation_names)
def test_no_member_is_ignored(operation, key):
    def rejection(value):
        body = json.dumps(value).encode()
        reply = send(signed(operation, body), body)
        return f"{reply.get('__type')}: {reply.get('message')}"

    shape = MODEL.operation_model(operation).input_shape
    if NOT_SERVED.search(operation) and operation != "DescribeCustomKeyStores":
        assert rejection(sample("", shape, key)).startswith("UnsupportedOperation")
        return
    outcomes = {name: rejection(value) for name, value in wrongly_typed(shape, key) if name not in IGNORED}
    assert {name: text for name, text in outcomes.items() if not re.search(REJECTED, text)} == {}


def test_members_that_ask_for_what_does_not_exist(kms, key):
    assert kms.list_keys(ResourceOwners=["OTHER_ACCOUNTS_VIA_RAM"])["Keys"] == []
    assert kms.list_keys(ResourceOwners=["OTHER_ACCOUNTS_VIA_RAM", "SELF"])["Keys"]
    assert error(kms.describe_custom_key_stores, CustomKeyStoreName="a") == "CustomKeyStoreNotFound"
    assert error(kms.list_key_policies, KeyId=key, Marker="a") == "InvalidMarker"
