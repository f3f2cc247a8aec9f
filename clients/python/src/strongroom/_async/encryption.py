"""Encryption in the cluster, data keys and random bytes."""

from collections.abc import Iterable

from .._batch import items_of
from .._encoding import given, given_fields, only_bytes
from .._request import DataKeyRequest, Random, Request, key_path
from ..models import Algorithm, Ciphertext, DataKey, DataKeyPair, Decrypt, Encrypt, Plaintext, Reencrypt, Scheme
from ..problems import Problem
from ..sealing import Sealed
from .uses import AsyncUses


class AsyncEncryption(AsyncUses):
    """The part of the client that encrypts and decrypts."""

    async def encrypt(
        self,
        key: str,
        plaintext: bytes,
        *,
        aad: bytes = b"",
        scheme: Scheme | None = None,
        version: int | None = None,
        context: bytes | None = None,
    ) -> Ciphertext:
        """Encrypt up to 64 KiB. `aad` is not secret: only who gives the same `aad` can decrypt.

        RSA takes a `scheme` and no `aad`. `aes-256-siv` takes a `version`, to look up what that one encrypted.
        A derived key needs a `context`.
        """
        return await self._use(key, "/encrypt", Encrypt(plaintext, aad, scheme, version, context), Ciphertext)

    async def decrypt(
        self,
        key: str,
        ciphertext: bytes,
        *,
        aad: bytes = b"",
        scheme: Scheme | None = None,
        version: int | None = None,
        accept_compromised: bool = False,
        context: bytes | None = None,
    ) -> Plaintext:
        """Decrypt with any version of this key. `scheme` and `version` are for RSA."""
        item = Decrypt(ciphertext, aad, scheme, version, accept_compromised, context)
        return await self._use(key, "/decrypt", item, Plaintext)

    async def decrypt_any(
        self, ciphertext: bytes, *, aad: bytes = b"", accept_compromised: bool = False, context: bytes | None = None
    ) -> Plaintext:
        """Decrypt with the key that the ciphertext names."""
        item = Decrypt(ciphertext, aad, accept_compromised=accept_compromised, context=context)
        return await self._ask(Request.use("/v1/decrypt", item), Plaintext)

    async def reencrypt(
        self,
        key: str,
        ciphertext: bytes,
        *,
        aad: bytes = b"",
        to_key: str | None = None,
        to_aad: bytes | None = None,
        accept_compromised: bool = False,
        context: bytes | None = None,
        to_context: bytes | None = None,
    ) -> Ciphertext:
        """Encrypt the same plaintext again: under the newest version, another key or another `aad`.

        The plaintext does not leave the cluster. You need the permission `reencrypt_from` for `key`, and `reencrypt_to`
        for the target.
        """
        item = Reencrypt(ciphertext, aad, to_key, to_aad, accept_compromised, context, to_context)
        return await self._use(key, "/reencrypt", item, Ciphertext)

    async def encrypt_batch(self, key: str, items: Iterable[Encrypt | bytes]) -> list[Ciphertext | Problem]:
        """Encrypt any number of items. A failed item has its problem in its place.

        A batch that is too large for one request is sent as several, one after the other, each with the deadline of a
        call. An error that is raised concerns all items, such as a key that is disabled.
        """
        return await self._batch(Ciphertext, key, "/encrypt", items_of(Encrypt, items))

    async def decrypt_batch(self, key: str, items: Iterable[Decrypt | bytes]) -> list[Plaintext | Problem]:
        """Decrypt any number of items, as `encrypt_batch` encrypts them."""
        return await self._batch(Plaintext, key, "/decrypt", items_of(Decrypt, items))

    async def decrypt_any_batch(self, items: Iterable[Decrypt | bytes]) -> list[Plaintext | Problem]:
        """Decrypt any number of items, each with the key that its ciphertext names, which is the `key` of its result.

        A key that cannot be used fails only its own items: with `CryptographicFailure` if you may not use it.
        """
        return await self._batch(Plaintext, None, "/decrypt", items_of(Decrypt, items))

    async def reencrypt_batch(self, key: str, items: Iterable[Reencrypt | bytes]) -> list[Ciphertext | Problem]:
        """Reencrypt any number of items, as `encrypt_batch` encrypts them."""
        return await self._batch(Ciphertext, key, "/reencrypt", items_of(Reencrypt, items))

    async def data_key(
        self, key: str, *, bits: int = 256, aad: bytes = b"", wrapped_only: bool = False, context: bytes | None = None
    ) -> DataKey:
        """Make a key for data that you encrypt yourself, with 128, 192, 256 or 512 bits."""
        return await self._use(key, "/data-key", DataKeyRequest(bits, aad, wrapped_only, context=context), DataKey)

    async def data_key_pair(
        self, key: str, algorithm: Algorithm, *, aad: bytes = b"", wrapped_only: bool = False
    ) -> DataKeyPair:
        """Make a key pair that you use yourself. Its private key comes encrypted under `key` too."""
        body = given(algorithm=algorithm, wrapped_only=wrapped_only, **only_bytes(aad=aad))
        return await self._use(key, "/data-key-pair", body, DataKeyPair)

    async def random(self, count: int) -> bytes:
        """Get 1 to 65,536 random bytes."""
        return (await self._ask(Request.use("/v1/random", {"bytes": count}), Random)).random

    async def decrypt_sealed(
        self,
        key: str,
        ciphertext: bytes,
        *,
        recipient: bytes,
        aad: bytes = b"",
        scheme: Scheme | None = None,
        version: int | None = None,
        accept_compromised: bool = False,
    ) -> Sealed:
        """Decrypt for the owner of this raw public key (X25519, ML-KEM or X-Wing): nobody else can read the answer."""
        item = Decrypt(ciphertext, aad, scheme, version, accept_compromised)
        body = given_fields(item) | only_bytes(recipient=recipient)
        return await self._sealed(key_path(key, "/decrypt"), body, aad)

    async def data_key_sealed(self, key: str, *, recipient: bytes, bits: int = 256, aad: bytes = b"") -> Sealed:
        """Make a data key that only the recipient can read. Its `ciphertext` is as that of `data_key`."""
        return await self._sealed(key_path(key, "/data-key"), DataKeyRequest(bits, aad, recipient=recipient), aad)

    async def data_key_pair_sealed(
        self, key: str, algorithm: Algorithm, *, recipient: bytes, aad: bytes = b""
    ) -> Sealed:
        """Make a key pair whose private key only the recipient can read. `decrypt` opens its `ciphertext`."""
        body = given(algorithm=algorithm, **only_bytes(aad=aad, recipient=recipient))
        return await self._sealed(key_path(key, "/data-key-pair"), body)

    async def random_sealed(self, count: int, *, recipient: bytes) -> Sealed:
        """Get random bytes that only the recipient can read."""
        return await self._sealed("/v1/random", {"bytes": count, **only_bytes(recipient=recipient)})
