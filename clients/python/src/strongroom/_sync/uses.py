# Written by generate.py from _async/uses.py: change that file.
"""How uses of keys are sent: one item, a batch, or for a recipient."""

from collections.abc import Sequence

from .. import _blocking
from .._batch import BODY_MAX, is_of_items, problem_of, results_of, split
from .._encoding import decode
from .._request import Request, key_path, with_receipt
from .._search import PAUSE_MAX
from ..problems import Problem
from ..sealing import Sealed, SealedAnswer
from .caller import Caller


class Uses(Caller):
    """What all kinds of uses share."""

    def _use[T](self, key: str, verb: str, item: object, kind: type[T]) -> T:
        return self._ask(Request.use(key_path(key, verb), item), kind)

    def _batch[T](self, kind: type[T], key: str | None, verb: str, items: Sequence[object]) -> list[T | Problem]:
        """Without `key`, each item names its own."""
        path = f"/v1{verb}" if key is None else key_path(key, verb)
        results: list[T | Problem] = []
        for part in split(items, BODY_MAX[verb]):
            results += self._part(kind, path, part, len(results))
        return results

    def _part[T](self, kind: type[T], path: str, part: list[bytes], first: int) -> list[T | Problem]:
        request, size = Request.batch(path, part), 1
        try:
            with request.named_in_errors():
                answer = self._send(request)
                pause = PAUSE_MAX if answer.retry_after is None else answer.retry_after
                if not (request.is_divisible and answer.missed_the_deadline() and pause < self._limits.deadline):
                    found = results_of(kind, answer.document(), len(part), first)
                    return [with_receipt(result, answer.receipt) for result in found]
            # The same request would use up the node's time again.
            _blocking.sleep(pause)
            size = (len(part) + 1) // 2
        except Problem as problem:
            # The cluster names the problem of the first item only, so each item is sent alone.
            if not is_of_items(problem, len(part)):
                raise
            if len(part) == 1:
                return [with_receipt(problem_of(problem.args[0], first), problem.receipt)]
        results: list[T | Problem] = []
        for start in range(0, len(part), size):
            results += self._part(kind, path, part[start : start + size], first + start)
        return results

    def _sealed(self, path: str, body: object, aad: bytes = b"") -> Sealed:
        request = Request.use(path, body)
        with request.named_in_errors():
            answer = self._send(request)
            sealed = Sealed.of(decode(SealedAnswer, answer.document()), answer.request_id, aad)
            return with_receipt(sealed, answer.receipt)
