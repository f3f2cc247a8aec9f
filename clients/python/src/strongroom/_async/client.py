"""The client: uses of keys, and the way to everything else."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, TypeVar

from .._batch import BODY_MAX, is_of_items, items_of, problem_of, results_of, split
from .._encoding import decode, only_bytes
from .._request import DataKeyRequest, Random, Request, consistency, key_path, with_query, with_receipt
from ..models import (
    Ciphertext,
    Cluster,
    DataKey,
    Decrypt,
    Encrypt,
    Health,
    Plaintext,
    Reencrypt,
)
from ..problems import Problem
from ..sealing import Sealed, SealedAnswer
from .caller import AsyncCaller
from .keys import AsyncKeys
from .tokens import AsyncTokens

T = TypeVar("T")


class AsyncClient(AsyncCaller):
    """A client of one cluster, for `async` programs.

    It stays with the node that answered last, tries the next one when that node fails, and repeats what may be
    repeated until its deadline. Make one and share it between tasks.
    """

    @property
    def keys(self) -> AsyncKeys:
        """Create, read and change keys."""
        return AsyncKeys(self)

    @property
    def tokens(self) -> AsyncTokens:
        """Create, list and revoke tokens."""
        return AsyncTokens(self)

    async def encrypt(self, key: str, plaintext: bytes, *, aad: bytes = b"") -> Ciphertext:
        """Encrypt up to 64 KiB. `aad` is not secret: only who gives the same `aad` can decrypt."""
        return await self._use(key, "/encrypt", Encrypt(plaintext, aad), Ciphertext)

    async def decrypt(self, key: str, ciphertext: bytes, *, aad: bytes = b"") -> Plaintext:
        """Decrypt with any version of this key."""
        return await self._use(key, "/decrypt", Decrypt(ciphertext, aad), Plaintext)

    async def decrypt_any(self, ciphertext: bytes, *, aad: bytes = b"") -> Plaintext:
        """Decrypt with the key that the ciphertext names."""
        return await self._ask(Request.use("/v1/decrypt", Decrypt(ciphertext, aad)), Plaintext)

    async def reencrypt(
        self,
        key: str,
        ciphertext: bytes,
        *,
        aad: bytes = b"",
        to_key: str | None = None,
        to_aad: bytes | None = None,
    ) -> Ciphertext:
        """Encrypt the same plaintext again: under the newest version, another key or another `aad`.

        The plaintext does not leave the cluster.
        """
        item = Reencrypt(ciphertext, aad, to_key, to_aad)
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

    async def reencrypt_batch(self, key: str, items: Iterable[Reencrypt | bytes]) -> list[Ciphertext | Problem]:
        """Reencrypt any number of items, as `encrypt_batch` encrypts them."""
        return await self._batch(Ciphertext, key, "/reencrypt", items_of(Reencrypt, items))

    async def data_key(self, key: str, *, bits: int = 256, aad: bytes = b"", wrapped_only: bool = False) -> DataKey:
        """Make a key for data that you encrypt yourself, with 128, 192, 256 or 512 bits."""
        return await self._use(key, "/data-key", DataKeyRequest(bits, aad, wrapped_only), DataKey)

    async def random(self, count: int) -> bytes:
        """Get 1 to 65,536 random bytes."""
        return (await self._ask(Request.use("/v1/random", {"bytes": count}), Random)).random

    async def decrypt_sealed(self, key: str, ciphertext: bytes, *, recipient: bytes, aad: bytes = b"") -> Sealed:
        """Decrypt for the owner of this raw X25519 public key: nobody on the way can read the plaintext."""
        body = only_bytes(ciphertext=ciphertext, aad=aad, recipient=recipient)
        return await self._sealed(key_path(key, "/decrypt"), body, aad)

    async def data_key_sealed(self, key: str, *, recipient: bytes, bits: int = 256, aad: bytes = b"") -> Sealed:
        """Make a data key that only the recipient can read. Its `ciphertext` is as that of `data_key`."""
        return await self._sealed(key_path(key, "/data-key"), DataKeyRequest(bits, aad, recipient=recipient), aad)

    async def random_sealed(self, count: int, *, recipient: bytes) -> Sealed:
        """Get random bytes that only the recipient can read."""
        return await self._sealed("/v1/random", {"bytes": count, **only_bytes(recipient=recipient)}, b"")

    async def cluster(self, *, stale: bool = False) -> Cluster:
        """The status of the cluster, as its leader sees it; with `stale`, as the asked node does, also without one."""
        return await self._ask(Request.read("/v1/cluster", consistency(stale)), Cluster)

    async def health(self, address: str | None = None) -> Health:
        """The status of one node, whether it can serve or not: one of `addresses`, or the one that answered last."""
        return decode(Health, (await self._once(address, Request.read("/v1/sys/health"))).json())

    async def call(
        self,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        query: Mapping[str, str] | None = None,
        idempotency_key: str | None = None,
    ) -> Any:
        """Send a request that has no method here, and return its answer as JSON.

        Everything but GET is sent as a change, with an `Idempotency-Key`. Do not send what the cluster would do twice
        all the same: a transfer of the leadership, or a snapshot.
        """
        if method == "GET":
            return await self._ask(Request.read(path, query), object)
        path = with_query(path, query)
        return await self._ask(Request.change(method, path, body, idempotency_key=idempotency_key), object)

    async def _use(self, key: str, verb: str, item: object, kind: type[T]) -> T:
        return await self._ask(Request.use(key_path(key, verb), item), kind)

    async def _batch(self, kind: type[T], key: str, verb: str, items: Sequence[object]) -> list[T | Problem]:
        results: list[T | Problem] = []
        for part in split(items, BODY_MAX[verb]):
            results += await self._part(kind, key_path(key, verb), part, len(results))
        return results

    async def _part(self, kind: type[T], path: str, part: list[bytes], first: int) -> list[T | Problem]:
        request = Request.batch(path, part)
        try:
            with request.named_in_errors():
                answer = await self._send(request)
                found = results_of(kind, answer.document(), len(part), first)
                return [with_receipt(result, answer.receipt) for result in found]
        except Problem as problem:
            if not is_of_items(problem, len(part)):
                raise
            if len(part) == 1:
                return [with_receipt(problem_of(problem.args[0], first), problem.receipt)]
        # The cluster named the problem of the first item only.
        results: list[T | Problem] = []
        for item in part:
            results += await self._part(kind, path, [item], first + len(results))
        return results

    async def _sealed(self, path: str, body: object, aad: bytes) -> Sealed:
        request = Request.use(path, body)
        with request.named_in_errors():
            answer = await self._send(request)
            sealed = Sealed.of(decode(SealedAnswer, answer.document()), answer.request_id, aad)
            return with_receipt(sealed, answer.receipt)
