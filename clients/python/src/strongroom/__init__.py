"""A client for Strongroom, a key management service that runs as a cluster.

    from strongroom import Client

    with Client() as client:  # takes STRONGROOM_ADDR, STRONGROOM_TOKEN and STRONGROOM_CACERT
        client.keys.create("payments")
        sealed = client.encrypt("payments", b"attack at dawn").ciphertext
        assert client.decrypt("payments", sealed).plaintext == b"attack at dawn"

`AsyncClient` has the same methods for `async` programs. Errors are in `strongroom.problems`.
"""

# pytest imports this package for its plugin in every run, so the import must cost nothing.
lazy from . import models, problems
lazy from ._async.client import AsyncClient
lazy from ._async.envelope import AsyncEnvelope
lazy from ._async.envelope_reader import AsyncEnvelopeReader
lazy from ._async.envelope_writer import AsyncEnvelopeWriter
lazy from ._async.envelopes import AsyncEnvelopes
lazy from ._envelope_item import EnvelopeItem
lazy from ._key_cache import CacheLimits
lazy from ._sync.client import Client
lazy from ._sync.envelope import Envelope
lazy from ._sync.envelope_reader import EnvelopeReader
lazy from ._sync.envelope_writer import EnvelopeWriter
lazy from ._sync.envelopes import Envelopes
lazy from .models import Decrypt, Encrypt, MakeMac, Reencrypt, Sign, Verify, VerifyMac
lazy from .problems import Problem, StrongroomError
lazy from .sealing import Sealed

__all__ = [
    "AsyncClient",
    "AsyncEnvelope",
    "AsyncEnvelopeReader",
    "AsyncEnvelopeWriter",
    "AsyncEnvelopes",
    "CacheLimits",
    "Client",
    "Decrypt",
    "Encrypt",
    "Envelope",
    "EnvelopeItem",
    "EnvelopeReader",
    "EnvelopeWriter",
    "Envelopes",
    "MakeMac",
    "Problem",
    "Reencrypt",
    "Sealed",
    "Sign",
    "StrongroomError",
    "Verify",
    "VerifyMac",
    "models",
    "problems",
]
