"""Earlier results of rewrapping, so that envelopes which shared a wrapped data key still share one afterwards.

Wrapping is randomized, so the cluster returns other bytes each time. This module holds no secrets, and has no lock
because each operation on the dictionary is atomic.
"""

import hashlib
from collections import OrderedDict
from contextlib import suppress

from ._envelope_format import header_of
from .models import Ciphertext, Reencrypt

ENTRIES_MAX = 100_000

_results: OrderedDict[bytes, bytes] = OrderedDict()


def shared_result(addresses: list[str], request: Reencrypt, response: Ciphertext) -> bytes:
    """The wrapped key to store, now that the cluster has answered `request`."""
    new = response.ciphertext
    target = header_of(new)
    if target is None:
        return new
    source = (request.aad, request.context or b"")
    destination = (request.aad if request.to_aad is None else request.to_aad, request.to_context or source[1])
    if (header_of(request.ciphertext), source) == (target, destination):
        return request.ciphertext
    # Clusters that were restored from one backup have the same key ids, but not the same later versions.
    cluster = response.cluster or addresses
    digest = hashlib.sha256(repr((cluster, request.ciphertext, source, target, destination)).encode()).digest()
    result = _results.setdefault(digest, new)
    with suppress(KeyError):
        _results.move_to_end(digest)
        if len(_results) > ENTRIES_MAX:
            _results.popitem(last=False)
    return result
