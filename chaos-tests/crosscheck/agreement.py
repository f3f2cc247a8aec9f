"""Shared and derived secrets."""

from Crypto.IO import PEM
from cryptography.hazmat.primitives.asymmetric.ec import ECDH
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from pairs import generate, load
from trial import MESSAGE, Key, Trial


def agreement(trial: Trial, key: Key) -> None:
    """With the public key of the other party in each form."""
    public, peer = load(key.algorithm, key.material).private.public_key(), load(key.algorithm, generate(key.algorithm))
    theirs = peer.private.exchange(public) if key.algorithm == "x25519" else peer.private.exchange(ECDH(), public)
    forms: list[bytes | str] = [peer.raw, peer.spki, PEM.encode(peer.spki, "PUBLIC KEY")]
    for form in forms:
        trial.same(f"secret of {key.name}", trial.client.agree(key.name, form).shared_secret, theirs)


def encapsulation(trial: Trial, key: Key) -> None:
    """Each side decapsulates for the other one, and both reject a changed ciphertext with the same secret."""
    private = load(key.algorithm, key.material).private
    made = trial.client.encapsulate(key.name)
    trial.same(f"{key.name} encapsulates", made.shared_secret, private._decaps(made.ciphertext))
    secret, ciphertext = private.public_key()._encaps()
    trial.same(f"{key.name} decapsulates", trial.client.decapsulate(key.name, ciphertext).shared_secret, secret)
    changed = bytes([ciphertext[0] ^ 1]) + ciphertext[1:]
    rejected = trial.client.decapsulate(key.name, changed).shared_secret
    trial.same(f"{key.name} rejects", rejected, private._decaps(changed))


def derivation(trial: Trial, key: Key) -> None:
    """The shortest and the longest output."""
    for context, length in [(b"", 1), (MESSAGE, 255 * 32)]:
        theirs = HKDF(SHA256(), length, None, context).derive(key.material)
        trial.same(f"{key.name} derives", trial.client.derive(key.name, context, bits=8 * length).derived, theirs)
