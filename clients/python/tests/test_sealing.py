"""Answers that are sealed to a recipient. The cluster's side is in test_cluster.py."""

import base64

import pytest
import trustme
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite

from strongroom import problems
from strongroom.sealing import Sealed, SealedAnswer

from .conftest import Connect
from .scripted import running


def test_it_opens_with_its_key_and_its_request_only() -> None:
    private, suite = X25519PrivateKey.generate(), Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_256_GCM)
    info = Sealed.of(SealedAnswer(b"", "a", 2), "r1", b"aad").info
    answer = SealedAnswer(suite.encrypt(b"secret", private.public_key(), info), "a", 2)
    assert Sealed.of(answer, "r1", b"aad").open(private) == b"secret"
    for other, key in [
        (Sealed.of(answer, "r2", b"aad"), private),
        (Sealed.of(answer, "r1", b""), private),
        (Sealed.of(SealedAnswer(b"short"), "r1", b"aad"), private),
        (Sealed.of(answer, "r1", b"aad"), X25519PrivateKey.generate()),
    ]:
        with pytest.raises(problems.UnexpectedAnswer, match="not sealed to this key"):
            other.open(key)


def test_the_recipient_is_sent_and_a_plaintext_is_refused(authority: trustme.CA, ca: str, connect: Connect) -> None:
    plain = {"plaintext": "s3cret==", "key": "a", "version": 1}
    sealed = {"sealed": "YQ==", "key": "a", "version": 1}
    with running(
        authority, lambda seen: (200, sealed, {"X-Request-Id": seen.headers["x-request-id"]}), (200, plain, {})
    ) as node:
        client = connect(node.address, cacert=ca)
        answer = client.decrypt_sealed("a", b"b", recipient=bytes(32), aad=b"c")
        assert (answer.sealed, answer.key, answer.version) == (b"a", "a", 1)
        assert answer.info == Sealed.of(SealedAnswer(b"", "a", 1), node.seen[0].headers["x-request-id"], b"c").info
        recipient = base64.b64encode(bytes(32)).decode()
        assert node.seen[0].body == {"ciphertext": "Yg==", "aad": "Yw==", "recipient": recipient}
        with pytest.raises(problems.UnexpectedAnswer, match="sealed is missing"):
            client.random_sealed(1, recipient=bytes(32))
