"""Programs that were written for a released version of this package still find every documented name."""

import dataclasses
import inspect
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import strongroom
from strongroom import models, problems

RELEASED = Path(__file__).parents[3] / "chaos-tests/tests/released/surface/python.txt"


def public_members(of: object) -> list[tuple[str, Any]]:
    return [(name, member) for name, member in inspect.getmembers(of) if not name.startswith("_")]


def call_lines(path: str, function: Any) -> Iterator[str]:
    """Positional parameters have their position, because callers may rely on it."""
    yield f"{path}()"
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.kind is parameter.VAR_KEYWORD:
            continue
        place = f"{position}: " if parameter.kind < parameter.KEYWORD_ONLY else ""
        default = "" if parameter.default is parameter.empty else "=..."
        yield f"{path}({place}{parameter.name}{default})"


def method_lines(path: str, of: object) -> Iterator[str]:
    for name, member in public_members(of):
        if inspect.isroutine(member):
            yield from call_lines(f"{path}.{name}", member)
        elif type(member).__module__.startswith("strongroom._sync."):
            yield from method_lines(f"{path}.{name}", member)


def current_lines() -> Iterator[str]:
    yield from strongroom.__all__
    yield from call_lines("Client", strongroom.Client)
    with strongroom.Client("https://127.0.0.1:1", token="unused") as client:
        yield from method_lines("Client", client)
    yield from call_lines("CacheLimits", strongroom.CacheLimits)
    yield from method_lines("Envelope", strongroom.Envelope)
    yield from call_lines("Sealed.open", strongroom.Sealed.open)
    yield from (f"Sealed.{field.name}" for field in dataclasses.fields(strongroom.Sealed))
    for module in (models, problems):
        for name, member in public_members(module):
            if inspect.isclass(member) and member.__module__.startswith(module.__name__):
                path = f"{module.__name__.removeprefix('strongroom.')}.{name}"
                yield path
                if dataclasses.is_dataclass(member):
                    yield from (f"{path}.{field.name}" for field in dataclasses.fields(member))


def released_lines() -> set[str]:
    return set(RELEASED.read_text().splitlines())


def test_no_released_name_is_gone() -> None:
    current = set(current_lines())
    if os.environ.get("CHAOS_SURFACE") == "extend":
        RELEASED.write_text("".join(f"{line}\n" for line in sorted(released_lines() | current)))
    released = released_lines()
    assert len(released) > 500
    # A required parameter may become optional.
    current |= {line.replace("=...", "") for line in current}
    assert sorted(released - current) == []
