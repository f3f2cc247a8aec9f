"""Envelope encryption for one key."""

from .._key_cache import CacheLimits
from .envelope_refusals import AsyncRefusals
from .envelopes import AsyncEnvelopes


class AsyncEnvelope:
    """What `client.envelope` returns: the calls of `AsyncEnvelopes`, for one key. Share it between tasks."""

    def __init__(self, client: AsyncRefusals, key: str, cache: CacheLimits | None = None) -> None:
        self._envelopes, self._key = AsyncEnvelopes(client, cache), key

    async def encrypt(
        self, plaintext: bytes, *, aad: bytes = b"", local_aad: bytes = b"", context: bytes | None = None
    ) -> bytes:
        """Encrypt less than 2 GiB. Decryption needs the same `aad` and `local_aad`; neither is stored."""
        return await self._envelopes.encrypt(self._key, plaintext, aad=aad, local_aad=local_aad, context=context)

    async def decrypt(
        self,
        envelope: bytes,
        *,
        aad: bytes = b"",
        local_aad: bytes = b"",
        accept_compromised: bool = False,
        context: bytes | None = None,
    ) -> bytes:
        """Decrypt what `encrypt` returned. Raises `CryptographicFailure` if it or either `aad` differs."""
        return await self._envelopes.decrypt(
            self._key, envelope, aad=aad, local_aad=local_aad, accept_compromised=accept_compromised, context=context
        )

    async def rewrap(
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
        """Wrap the envelope's data key again: under the primary version, another key or another `aad`."""
        return await self._envelopes.rewrap(
            self._key,
            envelope,
            aad=aad,
            to_key=to_key,
            to_aad=to_aad,
            accept_compromised=accept_compromised,
            context=context,
            to_context=to_context,
        )

    def clear_cache(self) -> None:
        """Forget this process's cached keys, including those that running calls are still fetching."""
        self._envelopes.clear_cache()
