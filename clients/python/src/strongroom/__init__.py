"""A client for Strongroom, a key management service that runs as a cluster.

    from strongroom import Client

    with Client() as client:  # takes STRONGROOM_ADDR, STRONGROOM_TOKEN and STRONGROOM_CACERT
        client.keys.create("payments")
        sealed = client.encrypt("payments", b"attack at dawn").ciphertext
        assert client.decrypt("payments", sealed).plaintext == b"attack at dawn"

`AsyncClient` has the same methods for `async` programs. Errors are in `strongroom.problems`.
"""

from . import models, problems
from ._async.client import AsyncClient
from ._async.envelope import AsyncEnvelope
from ._key_cache import CacheLimits
from ._sync.client import Client
from ._sync.envelope import Envelope
from .models import Decrypt, Encrypt, MakeMac, Reencrypt, Sign, Verify, VerifyMac
from .problems import Problem, StrongroomError
from .sealing import Sealed

__all__ = [
    "AsyncClient",
    "AsyncEnvelope",
    "CacheLimits",
    "Client",
    "Decrypt",
    "Encrypt",
    "Envelope",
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
