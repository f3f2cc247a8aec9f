"""From Python values to the JSON of the API and back. Bytes are base64, durations are text such as `24h`."""

import binascii
import functools
import math
import re
import types
from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields, is_dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

import msgspec.json

from .problems import UnexpectedAnswer

Converter = Callable[[Any], Any]

BYTES_TYPES = (bytes, bytearray, memoryview)
JSON_TYPES = frozenset([bytes, str, int, bool, types.NoneType])
"""What msgspec writes as the API expects it."""
BASE_TYPES: list[tuple[Any, Callable[[Any], object]]] = [
    (bool | None, lambda value: value),
    (BYTES_TYPES, bytes),
    (str, str.__str__),
    (int, int),
    (float, float),
]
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
        for name, is_optional in _bytes_fields(kind):
            value = getattr(self, name)
            if type(value) is not bytes and not (is_optional and value is None):
                only_bytes(**{name: value})
                # A generator may refill one buffer for each item of a batch.
                object.__setattr__(self, name, bytes(value))


@functools.cache
def _bytes_fields(kind: type) -> list[tuple[str, bool]]:
    return [(name, hint is not bytes) for name, (hint, _) in _hints(kind).items() if hint in (bytes, bytes | None)]


def only_bytes(**values: object) -> dict[str, object]:
    """These arguments, if all are bytes. Text that happens to be base64 would be taken for other bytes."""
    for name, value in values.items():
        if not isinstance(value, BYTES_TYPES):
            advice = f": pass its `{name}`" if isinstance(getattr(value, name, None), bytes) else ""
            raise TypeError(f"{name} must be bytes, not {type(value).__name__}{advice}")
    return values


def encode(body: object) -> bytes:
    """A request body. Fields of a dataclass that are `None` or `False` are left out."""
    return msgspec.json.encode(_plain(body))


def parse(content: bytes) -> Any:
    """A JSON document. Raises `ValueError` for anything else."""
    try:
        return msgspec.json.decode(content)
    except msgspec.DecodeError, RecursionError:
        raise ValueError("the content is not JSON") from None


def without_none[T](values: Mapping[str, T | None]) -> dict[str, T]:
    """Only what was given."""
    return {name: value for name, value in values.items() if value is not None}


def given_fields(item: object) -> dict[str, object]:
    """The fields of a dataclass that `encode` sends."""
    kind: type = type(item)
    return {name: value for name in _hints(kind) if (value := getattr(item, name)) is not None and value is not False}


def given(**values: object) -> dict[str, object]:
    """The fields of a use without those that are `None` or `False`, as the cluster takes absent ones."""
    return {name: value for name, value in values.items() if value is not None and value is not False}


def _plain(value: object) -> object:
    """The value in types that msgspec writes as the API expects them."""
    if isinstance(value, TakesBytes):
        # One pass, because a batch has many of these.
        kind: type = type(value)
        return {
            name: item if type(item) in JSON_TYPES else _plain(item)
            for name in _hints(kind)
            if (item := getattr(value, name)) is not None and item is not False
        }
    match value:
        case dict() | Mapping():
            return {name: item if type(item) in JSON_TYPES else _plain(item) for name, item in value.items()}
        case list() | tuple():
            return [item if type(item) in JSON_TYPES else _plain(item) for item in value]
        case timedelta() | datetime():
            return _time(value)
        case float() if not math.isfinite(value):
            raise ValueError("a number must be finite")
    if is_dataclass(value) and not isinstance(value, type):
        return _plain(given_fields(value))
    # msgspec rejects subclasses, and would write other types in formats of its own.
    for base, convert in BASE_TYPES:
        if isinstance(value, base):
            return convert(value)
    raise TypeError(f"a {type(value).__name__} cannot be sent as JSON")


def _time(value: timedelta | datetime) -> str:
    if isinstance(value, timedelta):
        return f"{value // MILLISECOND}ms"
    if value.utcoffset() is None:
        raise ValueError("a datetime must have a time zone, as in datetime.now(UTC)")
    return value.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def decode[T](kind: type[T], document: object) -> T:
    """A JSON document as `kind`. Fields that `kind` does not have are ignored. No error contains a value."""
    return reader(kind)(document)


def reader[T](kind: type[T]) -> Callable[[object], T]:
    """`decode` for many documents of one kind."""
    hint: Any = kind
    convert = _converter(hint)

    def read(document: object) -> T:
        try:
            typed: T = convert(document)
            return typed
        except _Mismatch as mismatch:
            message = f"{getattr(kind, '__name__', 'answer')}{mismatch}"
        raise UnexpectedAnswer(message)

    return read


class _Mismatch(Exception):
    """Its text is the path to a wrong value, and what is wrong. Each enclosing value adds to the front of the path."""


@functools.cache
def _hints(kind: type) -> dict[str, tuple[Any, bool]]:
    """The type of each field, and whether it must be there."""
    hints = get_type_hints(kind)
    return {of.name: (hints[of.name], of.default is of.default_factory is MISSING) for of in fields(kind)}


@functools.cache
def _converter(hint: Any) -> Converter:
    """A function that checks a JSON value and converts it. Inspecting the type for each value would be slow."""
    origin, arguments = get_origin(hint), get_args(hint)
    if hint in (Any, object):
        return lambda value: value
    if origin in (types.UnionType, Union):
        inner = _converter(next(part for part in arguments if part is not types.NoneType))
        return lambda value: None if value is None else inner(value)
    if origin in (list, dict):
        return functools.partial(_collection, origin, _converter(arguments[-1]))
    if is_dataclass(hint) and isinstance(hint, type):
        return _dataclass_converter(hint)
    # A newer cluster may have more words.
    expected, from_text = str if origin is Literal else hint, TEXTS.get(hint)

    def convert(value: Any) -> Any:
        if from_text and type(value) is str:
            value = from_text(value)
        if type(value) is not expected:
            raise _Mismatch(f" is not of type {expected.__name__}")
        return value

    return convert


def _collection(origin: Any, convert: Converter, value: Any) -> Any:
    if type(value) is not origin:
        raise _Mismatch(f" is not of type {origin.__name__}")
    found = {}
    for place, item in value.items() if origin is dict else enumerate(value):
        try:
            found[place] = convert(item)
        except _Mismatch as mismatch:
            raise _Mismatch(f".{place}{mismatch}" if origin is dict else f"[{place}]{mismatch}") from None
    return found if origin is dict else list(found.values())


def _dataclass_converter(kind: type) -> Converter:
    # `from_` stands for `from`, which is a keyword.
    plan = [(name, name.removesuffix("_"), _converter(hint), needed) for name, (hint, needed) in _hints(kind).items()]

    def convert(value: Any) -> Any:
        if type(value) is not dict:
            raise _Mismatch(f" is not of type {kind.__name__}")
        found = {}
        for name, key, convert_field, is_required in plan:
            if key in value:
                try:
                    found[name] = convert_field(value[key])
                except _Mismatch as mismatch:
                    raise _Mismatch(f".{name}{mismatch}") from None
            elif is_required:
                raise _Mismatch(f".{name} is missing")
        return kind(**found)

    return convert


def _bytes(text: str) -> bytes | None:
    try:
        return binascii.a2b_base64(text, strict_mode=True)
    except ValueError:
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
