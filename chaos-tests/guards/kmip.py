"""Just enough of KMIP's encoding to send every operation."""

import struct

OPERATIONS = {
    "Create": 0x01, "CreateKeyPair": 0x02, "Register": 0x03, "ReKey": 0x04, "DeriveKey": 0x05, "Locate": 0x08,
    "Check": 0x09, "Get": 0x0A, "GetAttributes": 0x0B, "GetAttributeList": 0x0C, "AddAttribute": 0x0D,
    "ModifyAttribute": 0x0E, "DeleteAttribute": 0x0F, "Activate": 0x12, "Revoke": 0x13, "Destroy": 0x14,
    "Query": 0x18, "ReKeyKeyPair": 0x1D, "DiscoverVersions": 0x1E, "Encrypt": 0x1F, "Decrypt": 0x20, "Sign": 0x21,
    "SignatureVerify": 0x22, "MAC": 0x23, "MACVerify": 0x24, "RNGRetrieve": 0x25, "Hash": 0x27,
    "SetAttribute": 0x31,
}  # fmt: skip
# The tags that the tests read, without their first byte.
OPERATION, RESULT_MESSAGE, RESULT_STATUS, IDENTIFIER, PRIVATE_IDENTIFIER, MAC_DATA = 0x5C, 0x7D, 0x7F, 0x94, 0x66, 0xC6
AES, RSA, HMAC_SHA256 = 3, 4, 9
SYMMETRIC_KEY, SECRET_DATA = 2, 7
CBC, CTR, GCM, KEY_WRAP = 1, 6, 9, 13
SHA256 = 6
# Sign, Verify, Encrypt, Decrypt, Wrap Key, Unwrap Key, MAC Generate, MAC Verify and Derive Key.
EVERY_USAGE = 0x3BF


def item(tag, kind, value):
    return struct.pack(">II", (0x420000 | tag) << 8 | kind, len(value)) + value + bytes(-len(value) % 8)


def structure(tag, *children):
    return item(tag, 1, b"".join(children))


def integer(tag, value):
    return item(tag, 2, struct.pack(">i", value))


def enumeration(tag, value):
    return item(tag, 5, struct.pack(">I", value))


def boolean(tag, value):
    return item(tag, 6, struct.pack(">Q", value))


def text(tag, value):
    return item(tag, 7, value.encode())


def octets(tag, value):
    return item(tag, 8, value)


def date(tag, value):
    return item(tag, 9, struct.pack(">q", int(value)))


def find_all(message, wanted):
    """The values of all items with this tag, at any depth."""
    at = 0
    while at < len(message):
        head, length = struct.unpack_from(">II", message, at)
        if head >> 8 == 0x420000 | wanted:
            yield message[at + 8 : at + 8 + length]
        at += 8 if head & 0xFF == 1 else 8 + length + -length % 8


def find(message, wanted):
    return next(find_all(message, wanted), None)


def request(operation, fields, version):
    protocol = structure(0x69, integer(0x6A, version[0]), integer(0x6B, version[1]))
    batch = structure(0x0F, enumeration(OPERATION, OPERATIONS[operation]), structure(0x79, *fields))
    return structure(0x78, structure(0x77, protocol, integer(0x0D, 1)), batch)


def attribute(name, encode, value):
    return structure(0x08, text(0x0A, name), encode(0x0B, value))


def template(algorithm, bits, *attributes, tag=0x91):
    """The attributes of a new object that is active at once."""
    kind = [attribute("Cryptographic Algorithm", enumeration, algorithm)] if algorithm else []
    length = attribute("Cryptographic Length", integer, bits)
    usage = attribute("Cryptographic Usage Mask", integer, EVERY_USAGE)
    return structure(tag, *kind, length, usage, attribute("Activation Date", date, 1), *attributes)


def register(algorithm, material, *attributes):
    value = structure(0x45, octets(0x43, material))
    kind = enumeration(0x28, algorithm), integer(0x2A, 8 * len(material))
    block = structure(0x40, enumeration(0x42, 1), value, *kind)
    new = template(algorithm, 8 * len(material), *attributes)
    return [enumeration(0x57, SYMMETRIC_KEY), new, structure(0x8F, block)]


def derive(base, algorithm, length, *attributes):
    """Derives `length` bytes with HKDF. Without an algorithm, the result is Secret Data."""
    parameters = structure(0x32, structure(0x2B, enumeration(0x38, SHA256)), octets(0x30, b"info"))
    kind = enumeration(0x57, SYMMETRIC_KEY if algorithm else SECRET_DATA)
    return [
        kind,
        text(IDENTIFIER, base),
        enumeration(0x31, 3),
        parameters,
        template(algorithm, 8 * length, *attributes),
    ]


def cipher(mode):
    tag_length = [integer(0xCE, 16)] if mode == GCM else []
    return structure(0x2B, enumeration(0x11, mode), *tag_length)


def wrapping(key):
    information = structure(0x36, text(IDENTIFIER, key), cipher(KEY_WRAP))
    return structure(0x47, enumeration(0x9E, 1), information, enumeration(0xA3, 1))


def revocation(code):
    return structure(0x81, enumeration(0x82, code))


UNEXTRACTABLE = attribute("Extractable", boolean, False)
