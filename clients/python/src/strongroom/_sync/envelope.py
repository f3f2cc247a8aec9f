# Written by generate.py from _async/envelope.py: change that file.
"""Envelope encryption: data is encrypted locally, under a data key that only the cluster can unwrap."""

from .._encoding import only_bytes
from .._envelope_format import KEY_BYTES, PLAINTEXT_MAX, EnvelopeCipher, join, split
from .._key_cache import CachedKey, CacheLimits, KeyCache, clocks
from .._local import ProcessLocal
from .._request import DataKeyRequest
from ..models import Ciphertext, DataKey, Decrypt, Plaintext, Reencrypt
from ..problems import UnexpectedAnswer
from .uses import Uses


def _frozen(context: bytes | None) -> bytes:
    if context is None:
        return b""
    only_bytes(context=context)
    return bytes(context)


class Envelope:
    """What `client.envelope` returns. Share it between threads. A forked child starts with an empty cache."""

    def __init__(self, client: Uses, key: str, cache: CacheLimits | None = None) -> None:
        if not isinstance(cache, CacheLimits | None):
            raise TypeError(f"cache must be CacheLimits or None, not {type(cache).__name__}")
        self._client, self._key, self._limits = client, key, cache
        self._cipher = EnvelopeCipher()
        self.clear_cache()

    def encrypt(
        self, plaintext: bytes, *, aad: bytes = b"", local_aad: bytes = b"", context: bytes | None = None
    ) -> bytes:
        """Encrypt less than 2 GiB. Decryption needs the same `aad` and `local_aad`; neither is stored.

        `aad` goes to the cluster, where policies see it, and each value has its own data key. `local_aad` stays in
        this process, so messages that differ only in it can share a cached key. A derived key needs a `context`.
        """
        only_bytes(plaintext=plaintext, aad=aad, local_aad=local_aad)
        plaintext, aad, local_aad = bytes(plaintext), bytes(aad), bytes(local_aad)
        if len(plaintext) > PLAINTEXT_MAX:
            raise ValueError(f"plaintext must be at most {PLAINTEXT_MAX} bytes, not {len(plaintext)}")
        cache, now = self._cache.get(), clocks()
        name = (aad, _frozen(context), None)
        if (key := cache.use(name)) is None:
            request = DataKeyRequest(8 * KEY_BYTES, aad, context=context)
            new = self._client._use(self._key, "/data-key", request, DataKey)
            if new.plaintext is None or len(new.plaintext) != KEY_BYTES:
                raise UnexpectedAnswer("the response has no 256-bit data key")
            key = CachedKey(new.plaintext, new.ciphertext, now)
            cache.add(name, key)
        return self._cipher.encrypt(key.plaintext, key.wrapped, plaintext, local_aad)

    def decrypt(
        self,
        envelope: bytes,
        *,
        aad: bytes = b"",
        local_aad: bytes = b"",
        accept_compromised: bool = False,
        context: bytes | None = None,
    ) -> bytes:
        """Decrypt what `encrypt` returned. Raises `CryptographicFailure` if it or either `aad` differs."""
        only_bytes(envelope=envelope, aad=aad, local_aad=local_aad)
        (wrapped, body), aad, local_aad = split(bytes(envelope)), bytes(aad), bytes(local_aad)
        cache, now = self._cache.get(), clocks()
        name = (aad, _frozen(context), wrapped)
        if (key := cache.use(name)) is None:
            item = Decrypt(wrapped, aad, accept_compromised=accept_compromised, context=context)
            unwrapped = self._client._use(self._key, "/decrypt", item, Plaintext)
            key = CachedKey(unwrapped.plaintext, wrapped, now)
            # A later call may not accept a compromised key.
            if not unwrapped.compromised:
                cache.add(name, key)
        return self._cipher.decrypt(key.plaintext, body, local_aad)

    def rewrap(
        self,
        envelope: bytes,
        *,
        aad: bytes = b"",
        to_key: str | None = None,
        to_aad: bytes | None = None,
        accept_compromised: bool = False,
        context: bytes | None = None,
        to_context: bytes | None = None,
    ) -> bytes:
        """Wrap the envelope's data key again: under the primary version, another key or another `aad`.

        The data key stays the same and does not leave the cluster. If it may have leaked, decrypt and encrypt instead.
        """
        only_bytes(envelope=envelope)
        wrapped, body = split(bytes(envelope))
        item = Reencrypt(wrapped, aad, to_key, to_aad, accept_compromised, context, to_context)
        return join((self._client._use(self._key, "/reencrypt", item, Ciphertext)).ciphertext, body)

    def clear_cache(self) -> None:
        """Forget this process's cached keys, including those that running calls are still fetching."""
        limits = self._limits
        self._cache = ProcessLocal(lambda: KeyCache(limits))
