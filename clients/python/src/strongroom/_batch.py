"""A batch of any size, as requests that the cluster accepts."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ._encoding import BYTES_TYPES, decode, encode, reader
from .models import Decrypt, Encrypt, MakeMac, Reencrypt, Sign
from .problems import Problem, TooLarge, UnexpectedAnswer

ITEMS_MAX = 1000
MIB = 1024 * 1024
BODY_MAX = {"/decrypt": 2 * MIB, "/reencrypt": 2 * MIB} | dict.fromkeys(
    ["/encrypt", "/sign", "/verify", "/mac", "/verify-mac"], MIB
)
FRAME = len('{"batch":[]}')
PLACE = re.compile(r"`batch\[([0-9]+)\]")
"""How the detail of a problem names an item, counted from the start of its request."""


def items_of[Item: (Encrypt, Decrypt, Reencrypt, Sign, MakeMac)](
    kind: type[Item], given: Iterable[Item | bytes]
) -> list[Item]:
    """The items of a batch, where bytes stand for an item without options."""
    items = []
    for at, item in enumerate(given):
        if isinstance(item, kind):
            items.append(item)
        elif isinstance(item, BYTES_TYPES):
            items.append(kind(item))
        else:
            raise TypeError(f"item {at} of the batch must be {kind.__name__} or bytes, not {type(item).__name__}")
    return items


def split(items: Iterable[object], body_max: int) -> Iterator[list[bytes]]:
    """The items as JSON, as many together as fit into a request. One that is too long for any stands alone."""
    part: list[bytes] = []
    size = FRAME
    for item in map(encode, items):
        if part and (len(part) == ITEMS_MAX or size + len(item) + 1 > body_max):
            yield part
            part, size = [], FRAME
        part.append(item)
        size += len(item) + 1
    if part:
        yield part


def results_of[T](kind: type[T], document: object, count: int, first: int) -> list[T | Problem]:
    """The results of a part, in its order. `first` is the place of its first item in the whole batch."""
    results = decode(dict[str, Any], document).get("results")
    if not isinstance(results, list) or len(results) != count:
        raise UnexpectedAnswer(f"the response to a batch of {count} items does not contain {count} results")
    read = reader(kind)
    return [
        problem_of(decode(dict[str, Any], it["problem"]), first) if type(it) is dict and "problem" in it else read(it)
        for it in results
    ]


def problem_of(document: Mapping[str, Any], first: int) -> Problem:
    """The problem of an item, which names the item by its place in the whole batch."""
    detail = document.get("detail")
    if isinstance(detail, str):
        detail = PLACE.sub(lambda place: f"`batch[{first + int(place[1])}]", detail)
        document = {**document, "detail": detail}
    return Problem.of(document)


def is_of_items(problem: Problem, count: int) -> bool:
    """Whether the cluster refused a request because none of its items is valid, and not for another reason."""
    return PLACE.match(problem.detail or "") is not None or (count == 1 and isinstance(problem, TooLarge))
