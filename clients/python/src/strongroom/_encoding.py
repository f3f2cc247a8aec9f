"""From Python values to the JSON of the API and back. Bytes are base64, durations are text such as `24h`."""

import base64
import binascii
import functools
import json
import re
import types
from collections.abc import Mapping
from dataclasses import MISSING, fields, is_dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

from .problems import UnexpectedAnswer

MILLISECOND = timedelta(milliseconds=1)
UNITS = {
    "ms": MILLISECOND,
    "s": timedelta(seconds=1),
    "m": timedelta(minutes=1),
    "h": timedelta(hours=1),
    "d": timedelta(days=1),
    "w": timedelta(weeks=1),
}


class TakesBytes:
    """A dataclass for requests. A wrong value is refused where the item is made."""

    __slots__ = ()

    def __post_init__(self) -> None:
        kind: type = type(self)
        for name, (hint, _) in _hints(kind).items():
            value = getattr(self, name)
            if hint is bytes or (hint == bytes | None and value is not None):
                only_bytes(**{name: value})
                # A generator may refill one buffer for each item of a batch.
                object.__setattr__(self, name, bytes(value))


def only_bytes(**values: object) -> dict[str, object]:
    """These arguments, if all are bytes. Text that happens to be base64 would be taken for other bytes."""
    for name, value in values.items():
        if not isinstance(value, bytes | bytearray | memoryview):
            advice = f": pass its `{name}`" if isinstance(getattr(value, name, None), bytes) else ""
            raise TypeError(f"{name} must be bytes, not {type(value).__name__}{advice}")
    return values


def encode(body: object) -> bytes:
    """A request body. Fields of a dataclass that are `None` or `False` are left out."""
    return json.dumps(_plain(body), separators=(",", ":"), allow_nan=False).encode()


def without_none[T](values: Mapping[str, T | None]) -> dict[str, T]:
    """Only what was given."""
    return {name: value for name, value in values.items() if value is not None}


def given_fields(item: object) -> dict[str, object]:
    """The fields of a dataclass that `encode` sends."""
    kind: type = type(item)
    return given(**{name: getattr(item, name) for name in _hints(kind)})


def given(**values: object) -> dict[str, object]:
    """The fields of a use without those that are `None` or `False`, as the cluster takes absent ones."""
    return {name: value for name, value in values.items() if value is not None and value is not False}


def _plain(value: object) -> Any:
    match value:
        case bytes() | bytearray() | memoryview():
            return base64.b64encode(value).decode()
        case timedelta() | datetime():
            return _time(value)
        case Mapping():
            return {name: _plain(item) for name, item in value.items()}
        case list() | tuple():
            return [_plain(item) for item in value]
    if is_dataclass(value) and not isinstance(value, type):
        return _plain(given_fields(value))
    return value


def _time(value: timedelta | datetime) -> str:
    if isinstance(value, timedelta):
        return f"{value // MILLISECOND}ms"
    if value.utcoffset() is None:
        raise ValueError("a datetime must have a time zone, as in datetime.now(UTC)")
    return value.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def decode[T](kind: type[T], document: object) -> T:
    """A JSON document as `kind`. Fields that `kind` does not have are ignored. No error contains a value."""
    typed: T = _typed(kind, document, getattr(kind, "__name__", "answer"))
    return typed


@functools.cache
def _hints(kind: type) -> dict[str, tuple[Any, bool]]:
    """The type of each field, and whether it must be there."""
    hints = get_type_hints(kind)
    return {of.name: (hints[of.name], of.default is of.default_factory is MISSING) for of in fields(kind)}


def _typed(hint: Any, value: Any, place: str) -> Any:
    origin = get_origin(hint)
    if hint in (Any, object):
        return value
    if origin in (types.UnionType, Union):
        inner = next(part for part in get_args(hint) if part is not types.NoneType)
        return None if value is None else _typed(inner, value, place)
    if origin is list and isinstance(value, list):
        return [_typed(get_args(hint)[0], item, f"{place}[{at}]") for at, item in enumerate(value)]
    if origin is dict and isinstance(value, dict):
        return {name: _typed(get_args(hint)[1], item, f"{place}.{name}") for name, item in value.items()}
    if is_dataclass(hint) and isinstance(hint, type) and isinstance(value, dict):
        return _fields(hint, value, place)
    if hint in TEXTS and isinstance(value, str):
        value = TEXTS[hint](value)
    # A newer cluster may have more words.
    expected = str if origin is Literal else hint
    if isinstance(expected, type) and type(value) is expected:
        return value
    raise UnexpectedAnswer(f"{place} is not of type {getattr(expected, '__name__', expected)}")


def _fields(kind: type, value: dict[str, Any], place: str) -> Any:
    found = {}
    for name, (hint, is_required) in _hints(kind).items():
        # `from_` stands for `from`, which is a keyword.
        if (key := name.removesuffix("_")) in value:
            found[name] = _typed(hint, value[key], f"{place}.{name}")
        elif is_required:
            raise UnexpectedAnswer(f"{place}.{name} is missing")
    return kind(**found)


def _bytes(text: str) -> bytes | None:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error, ValueError:
        return None


def _datetime(text: str) -> datetime | None:
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        return None


def _timedelta(text: str) -> timedelta | None:
    parts = re.findall(r"([0-9]+)(ms|[smhdw])", text)
    if not parts or "".join(count + unit for count, unit in parts) != text:
        return None
    try:
        return sum((int(count) * UNITS[unit] for count, unit in parts), timedelta())
    except OverflowError:
        return timedelta.max


TEXTS: dict[Any, Any] = {bytes: _bytes, datetime: _datetime, timedelta: _timedelta}
