# Written by generate.py from _async/envelope.py: change that file.
"""Envelope encryption: data is encrypted locally, under a data key that only the cluster can unwrap."""

from .._encoding import only_bytes
from .._envelope_format import KEY_BYTES, PLAINTEXT_MAX, EnvelopeCipher, split
from .._key_cache import CachedKey, CacheLimits, KeyCache, clocks
from .._local import ProcessLocal
from .._request import DataKeyRequest
from ..models import DataKey, Decrypt, Plaintext
from ..problems import UnexpectedAnswer
from .uses import Uses


class Envelope:
    """What `client.envelope` returns. Share it between threads. A forked child starts with an empty cache."""

    def __init__(self, client: Uses, key: str, cache: CacheLimits | None = None) -> None:
        if not isinstance(cache, CacheLimits | None):
            raise TypeError(f"cache must be CacheLimits or None, not {type(cache).__name__}")
        self._client, self._key, self._limits = client, key, cache
        self._cipher = EnvelopeCipher()
        self.clear_cache()

    def encrypt(self, plaintext: bytes, *, aad: bytes = b"", local_aad: bytes = b"") -> bytes:
        """Encrypt less than 2 GiB. Decryption needs the same `aad` and `local_aad`; neither is stored.

        `aad` goes to the cluster, where policies see it, and each value has its own data key. `local_aad` stays in
        this process, so messages that differ only in it can share a cached key.
        """
        only_bytes(plaintext=plaintext, aad=aad, local_aad=local_aad)
        plaintext, aad, local_aad = bytes(plaintext), bytes(aad), bytes(local_aad)
        if len(plaintext) > PLAINTEXT_MAX:
            raise ValueError(f"plaintext must be at most {PLAINTEXT_MAX} bytes, not {len(plaintext)}")
        cache, now = self._cache.get(), clocks()
        if (key := cache.use((aad, None))) is None:
            new = self._client._use(self._key, "/data-key", DataKeyRequest(8 * KEY_BYTES, aad), DataKey)
            if new.plaintext is None or len(new.plaintext) != KEY_BYTES:
                raise UnexpectedAnswer("the response has no 256-bit data key")
            key = CachedKey(new.plaintext, new.ciphertext, now)
            cache.add((aad, None), key)
        return self._cipher.encrypt(key.plaintext, key.wrapped, plaintext, local_aad)

    def decrypt(
        self, envelope: bytes, *, aad: bytes = b"", local_aad: bytes = b"", accept_compromised: bool = False
    ) -> bytes:
        """Decrypt what `encrypt` returned. Raises `CryptographicFailure` if it or either `aad` differs."""
        only_bytes(envelope=envelope, aad=aad, local_aad=local_aad)
        (wrapped, body), aad, local_aad = split(bytes(envelope)), bytes(aad), bytes(local_aad)
        cache, now = self._cache.get(), clocks()
        if (key := cache.use((aad, wrapped))) is None:
            item = Decrypt(wrapped, aad, accept_compromised=accept_compromised)
            unwrapped = self._client._use(self._key, "/decrypt", item, Plaintext)
            key = CachedKey(unwrapped.plaintext, wrapped, now)
            # A later call may not accept a compromised key.
            if not unwrapped.compromised:
                cache.add((aad, wrapped), key)
        return self._cipher.decrypt(key.plaintext, body, local_aad)

    def clear_cache(self) -> None:
        """Forget this process's cached keys, including those that running calls are still fetching."""
        limits = self._limits
        self._cache = ProcessLocal(lambda: KeyCache(limits))
