"""Sends KMIP 1.4 messages that PyKMIP's client cannot build or parse. PyKMIP supplies only the numbers.

A structure is a list of (tag name, value) pairs, and a value's Python type decides its TTLV type.
"""

import enum
import os
import socket
import ssl
import struct
from datetime import UTC, datetime

from kmip.core import enums
from kmip.core.enums import Operation, ResultReason, ResultStatus, Tags, Types

FORMATS = {
    Types.INTEGER: ">i",
    Types.LONG_INTEGER: ">q",
    Types.ENUMERATION: ">I",
    Types.BOOLEAN: ">Q",
    Types.DATE_TIME: ">q",
    Types.INTERVAL: ">I",
}


class Enumeration(int):
    """A decoded enumeration, which equals PyKMIP's member with its number."""

    def __eq__(self, other):
        return int(self) == int(getattr(other, "value", other)) if isinstance(other, enum.Enum | int) else False

    __hash__ = int.__hash__


class BigInteger(int):
    pass


class Failure(Exception):
    def __init__(self, item):
        super().__init__(one(item, "RESULT_MESSAGE"))
        self.reason = ResultReason(int(one(item, "RESULT_REASON")))


def encode(tag, value):
    match value:
        case list():
            kind, body = Types.STRUCTURE, b"".join(encode(*field) for field in value)
        case str():
            kind, body = Types.TEXT_STRING, value.encode()
        case bytes():
            kind, body = Types.BYTE_STRING, value
        case BigInteger():
            kind, body = Types.BIG_INTEGER, value.to_bytes(value.bit_length() // 64 * 8 + 8)
        case datetime():
            kind, body = Types.DATE_TIME, struct.pack(">q", int(value.timestamp()))
        case enum.Enum() | Enumeration():
            kind, body = Types.ENUMERATION, struct.pack(">I", getattr(value, "value", value))
        case _:
            kind = Types.BOOLEAN if isinstance(value, bool) else Types.INTEGER
            body = struct.pack(FORMATS[kind], value)
    return struct.pack(">II", Tags[tag].value << 8 | kind.value, len(body)) + body + bytes(-len(body) % 8)


def decode(data):
    fields = []
    while data:
        head, length = struct.unpack(">II", data[:8])
        fields.append((Tags(head >> 8).name, decode_value(Types(head & 0xFF), data[8 : 8 + length])))
        data = data[8 + length + -length % 8 :]
    return fields


def decode_value(kind, body):
    value = struct.unpack(FORMATS[kind], body)[0] if kind in FORMATS else body
    convert = {
        Types.STRUCTURE: decode,
        Types.TEXT_STRING: bytes.decode,
        Types.BIG_INTEGER: BigInteger.from_bytes,
        Types.ENUMERATION: Enumeration,
        Types.BOOLEAN: bool,
        Types.DATE_TIME: lambda seconds: datetime.fromtimestamp(seconds, UTC),
    }
    return convert[kind](value) if kind in convert else value


def every(fields, tag):
    """Returns the values with this tag, at any depth."""
    found = []
    for name, value in fields:
        if name == tag:
            found.append(value)
        elif isinstance(value, list):
            found += every(value, tag)
    return found


def one(fields, tag):
    (value,) = every(fields, tag)
    return value


def attributes(values):
    return [("ATTRIBUTE", [("ATTRIBUTE_NAME", name), ("ATTRIBUTE_VALUE", value)]) for name, value in values.items()]


def name(text):
    return [("NAME_VALUE", text), ("NAME_TYPE", enums.NameType.UNINTERPRETED_TEXT_STRING)]


def key_block(key_format, material, algorithm, bits):
    """Without `material`, the block has no Key Value."""
    value = [("KEY_VALUE", [("KEY_MATERIAL", material)])] if material else []
    kind = [("CRYPTOGRAPHIC_ALGORITHM", algorithm), ("CRYPTOGRAPHIC_LENGTH", bits)]
    return [("KEY_BLOCK", [("KEY_FORMAT_TYPE", key_format), *value, *kind])]


def tls_context(has_certificate=True):
    context = ssl.create_default_context(cafile=os.environ["KMIP_CA"])
    if has_certificate:
        context.load_cert_chain(os.environ["KMIP_CERT"], os.environ["KMIP_KEY"])
    return context


class Connection:
    def __init__(self, address, context):
        host, port = address.split(":")
        self.socket = context.wrap_socket(socket.create_connection((host, int(port)), 60), server_hostname=host)

    def exchange(self, items, header=()):
        """Sends the fields of batch items, and returns the response message."""
        version = ("PROTOCOL_VERSION", [("PROTOCOL_VERSION_MAJOR", 1), ("PROTOCOL_VERSION_MINOR", 4)])
        fields = [("REQUEST_HEADER", [version, *header, ("BATCH_COUNT", len(items))])]
        self.socket.sendall(encode("REQUEST_MESSAGE", fields + [("BATCH_ITEM", item) for item in items]))
        with self.socket.makefile("rb") as stream:
            head = stream.read(8)
            return one(decode(head + stream.read(int.from_bytes(head[4:]))), "RESPONSE_MESSAGE")

    def send(self, operations, header=()):
        """Sends (operation, payload) pairs, and returns the response's batch items."""
        items = [
            [("OPERATION", operation), ("UNIQUE_BATCH_ITEM_ID", bytes([index])), ("REQUEST_PAYLOAD", payload)]
            for index, (operation, payload) in enumerate(operations)
        ]
        return every(self.exchange(items, header), "BATCH_ITEM")

    def batch(self, operations, header=()):
        """Returns the response payloads, or raises the first failure."""
        items = self.send(operations, header)
        for item in items:
            if one(item, "RESULT_STATUS") == ResultStatus.OPERATION_FAILED:
                raise Failure(item)
        assert len(items) == len(operations)
        return [one(item, "RESPONSE_PAYLOAD") for item in items]

    def call(self, operation, uid=None, fields=(), header=()):
        identifier = [("UNIQUE_IDENTIFIER", uid)] if uid else []
        return self.batch([(operation, [*identifier, *fields])], header)[0]

    def register(self, object_type, tag, fields, values=None):
        payload = [("OBJECT_TYPE", object_type), ("TEMPLATE_ATTRIBUTE", attributes(values or {})), (tag, fields)]
        return one(self.call(Operation.REGISTER, None, payload), "UNIQUE_IDENTIFIER")

    def locate(self, values, fields=()):
        return every(self.call(Operation.LOCATE, None, [*fields, *attributes(values)]), "UNIQUE_IDENTIFIER")

    def read(self, uid, names):
        """Returns the object's values of these attributes, by name."""
        response = self.call(Operation.GET_ATTRIBUTES, uid, [("ATTRIBUTE_NAME", name) for name in names])
        return {one(field, "ATTRIBUTE_NAME"): one(field, "ATTRIBUTE_VALUE") for field in every(response, "ATTRIBUTE")}
