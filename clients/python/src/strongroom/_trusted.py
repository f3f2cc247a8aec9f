"""Reads OpenSSL's `TRUSTED CERTIFICATE`: a certificate, followed by the uses for which it is trusted or rejected."""

import base64
import re
import ssl

SECTION = re.compile(rb"-----BEGIN TRUSTED CERTIFICATE-----(.+?)-----END TRUSTED CERTIFICATE-----", re.DOTALL)
TRUSTED_USES = 0x30
REJECTED_USES = 0xA0
# The object identifiers of serverAuth and of anyExtendedKeyUsage.
SERVER_USES = {bytes.fromhex("2b06010505070301"), bytes.fromhex("551d2500")}
HEADER_BYTES = 2
LONG_LENGTH = 0x80
"""From this value on, the second byte of a DER element counts the bytes of its length."""


def trusted_certificates(content: bytes) -> list[bytes]:
    """Returns these sections as ordinary PEM, except for those that are not trusted for TLS servers."""
    found = []
    for body in SECTION.findall(content):
        der = base64.b64decode(body)
        _, _, settings = split_element(der)
        if not settings or allows_servers(split_element(settings)[1]):
            found.append(ssl.DER_cert_to_PEM_cert(der[: len(der) - len(settings)]).encode())
    return found


def allows_servers(settings: bytes) -> bool:
    for tag, content in elements(settings):
        if tag in (TRUSTED_USES, REJECTED_USES):
            is_listed = any(oid in SERVER_USES for _, oid in elements(content))
            if is_listed != (tag == TRUSTED_USES):
                return False
    return True


def elements(der: bytes) -> list[tuple[int, bytes]]:
    found = []
    while der:
        tag, content, der = split_element(der)
        found.append((tag, content))
    return found


def split_element(der: bytes) -> tuple[int, bytes, bytes]:
    """Returns the tag and the content of the first DER element, and the bytes after it."""
    if len(der) < HEADER_BYTES:
        raise ValueError("a TRUSTED CERTIFICATE is truncated")
    start = HEADER_BYTES + max(0, der[1] - LONG_LENGTH)
    end = start + (der[1] if der[1] < LONG_LENGTH else int.from_bytes(der[HEADER_BYTES:start], "big"))
    if end > len(der):
        raise ValueError("a TRUSTED CERTIFICATE is truncated")
    return der[0], der[start:end], der[end:]
