"""Converts between values of a declared type and JSON values, and validates both ways."""

from __future__ import annotations

import base64
import collections.abc as abc
import dataclasses
import enum
import functools
import json
import re
import types
import typing
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Literal, Union
from uuid import UUID

from ._errors import InvalidArgument, bad_field

Convert = Callable[[Any, Any, str], Any]


def _iso(text: str) -> str:
    """Before Python 3.11, fromisoformat reads neither Z nor fractions of other lengths."""
    return re.sub(r"\.(\d+)", lambda m: f".{m[1][:6]:0<6}", text).replace("Z", "+00:00")


def _unfrozen(kind: Any) -> Any:
    """freezegun replaces date and datetime with subclasses, in values and in annotations."""
    return kind.__base__ if getattr(kind, "__module__", "") == "freezegun.api" else kind


# For each scalar type: the types of its JSON form, and the conversions to and from that form.
_SCALARS: dict[Any, tuple[tuple[type, ...], Callable[[Any], Any], Callable[[Any], Any]]] = {
    datetime: ((str,), datetime.isoformat, lambda text: datetime.fromisoformat(_iso(text))),
    date: ((str,), date.isoformat, date.fromisoformat),
    time: ((str,), time.isoformat, lambda text: time.fromisoformat(_iso(text))),
    timedelta: ((int, float), timedelta.total_seconds, lambda n: timedelta(seconds=n)),
    Decimal: ((str, int), str, Decimal),
    UUID: ((str,), str, UUID),
    bytes: ((str,), lambda b: base64.b64encode(b).decode(), base64.b64decode),
}
_SCALARS = {_unfrozen(kind): conversions for kind, conversions in _SCALARS.items()}
_PRIMITIVES = {str: str, int: int, float: (int, float), bool: bool, type(None): type(None)}
_SEQUENCES = {list: list, tuple: tuple, set: set, frozenset: frozenset, abc.Sequence: list}
_UNIONS = (Union, getattr(types, "UnionType", Union))


def dump(kind: Any, value: Any, path: str) -> Any:
    """Return the JSON form of a payload or result. If kind is None, no type was declared."""
    if kind is bytes and not isinstance(value, (bytes, bytearray, memoryview)):
        raise _mismatch(kind, value, path)
    return value if kind is None or kind is bytes else _dump(kind, value, path)


def load(kind: Any, data: Any, path: str) -> Any:
    """The inverse of `dump`. Unknown fields are ignored, so that a newer sender may add some."""
    return dump(kind, data, path) if kind is None or kind is bytes else _load(kind, data, path)


def _dump(kind: Any, value: Any, path: str) -> Any:
    kind = _plain(kind)
    if typing.get_origin(kind) in _UNIONS:
        data = _first_match(_dump, kind, value, path)
        if _load(kind, data, path) != value:
            remedy = "tell the alternatives apart with a Literal field"
            raise bad_field(path, f"would arrive as another alternative of {kind}: {remedy}")
        return data
    if not _is_class(kind):
        return _container(_dump, kind, value, path)
    if _is_typed_dict(kind):
        return _fields(_dump, kind, value, path)
    if _unfrozen(type(value)) is not kind:  # a subclass would lose its own fields
        raise _mismatch(kind, value, path)
    if kind in _SCALARS:
        return _SCALARS[kind][1](value)
    if isinstance(value, enum.Enum):
        return value.value
    if _is_model(kind):
        return _dump_model(kind, value, path)
    return _fields(_dump, kind, {name: getattr(value, name) for name in _hints(kind)}, path)


def _load(kind: Any, data: Any, path: str) -> Any:
    kind = _plain(kind)
    if typing.get_origin(kind) in _UNIONS:
        return _first_match(_load, kind, data, path)
    if not _is_class(kind):
        return _container(_load, kind, data, path)
    try:
        if kind in _SCALARS:
            if type(data) not in _SCALARS[kind][0]:
                raise _mismatch(kind, data, path)
            return _SCALARS[kind][2](data)
        if issubclass(kind, enum.Enum):
            return kind(data)
        if _is_model(kind):
            return (getattr(kind, "model_validate_json", None) or kind.parse_raw)(json.dumps(data))
        return _construct(kind, _fields(_load, kind, data, path))
    except InvalidArgument:
        raise
    except (ValueError, TypeError, ArithmeticError) as error:
        raise bad_field(path, f"is not a valid {kind.__name__}: {error}") from None


def _container(convert: Convert, kind: Any, value: Any, path: str) -> Any:
    """Convert the types that work in the same way in both directions."""
    origin, args = typing.get_origin(kind) or kind, typing.get_args(kind)
    if kind in (Any, object) or isinstance(kind, typing.TypeVar):
        return value
    if kind in _PRIMITIVES:
        matches: Any = _PRIMITIVES[kind]
        if isinstance(value, matches) and isinstance(value, bool) == (kind is bool):
            return value
    elif origin is Literal:
        for option in args:
            if option == value and isinstance(option, bool) == isinstance(value, bool):
                return option
    elif origin in (dict, abc.Mapping):
        if isinstance(value, abc.Mapping):
            keys, values = args or (Any, Any)
            return {
                _key(convert, keys, k, path): convert(values, v, f"{path}[{k!r}]")
                for k, v in value.items()
            }
    elif origin in _SEQUENCES:
        fixed = origin is tuple and args and args[-1] is not ...
        if isinstance(value, (list, tuple, set, frozenset)):
            kinds = args if fixed else (args[:1] or (Any,)) * len(value)
            if len(kinds) == len(value):
                items = [
                    convert(k, v, f"{path}[{i}]") for i, (k, v) in enumerate(zip(kinds, value))
                ]
                if convert is _dump and isinstance(value, (set, frozenset)):
                    items.sort(key=repr)  # a repeated submission must have the same payload
                return items if convert is _dump else _SEQUENCES[origin](items)
    else:
        raise bad_field(
            path, f"has the unsupported type {kind}: use a dataclass or a pydantic model"
        )
    raise _mismatch(kind, value, path)


def _key(convert: Convert, kind: Any, key: Any, path: str) -> Any:
    if _plain(kind) is not int:
        return convert(kind, key, f"{path} key")
    if convert is _dump:
        return str(_dump(int, key, f"{path} key"))
    return _load(int, int(key) if re.fullmatch(r"-?\d+", key) else key, f"{path} key")


def _fields(convert: Convert, kind: Any, values: Any, path: str) -> dict[str, Any]:
    if not isinstance(values, dict):
        raise _mismatch(kind, values, path)
    hints = _hints(kind)
    if _is_typed_dict(kind):
        optional = {n for n, hint in kind.__annotations__.items() if "NotRequired[" in str(hint)}
        if missing := kind.__required_keys__ - optional - values.keys():
            raise bad_field(f"{path}.{min(missing)}", "is missing")
        hints = {**dict.fromkeys(values, Any), **hints}
    return {n: convert(hints[n], v, f"{path}.{n}") for n, v in values.items() if n in hints}


def _construct(kind: Any, fields: dict[str, Any]) -> Any:
    if not dataclasses.is_dataclass(kind):
        return kind(**fields)
    later = {f.name for f in dataclasses.fields(kind) if not f.init}
    value = kind(**{name: field for name, field in fields.items() if name not in later})
    for name in later & fields.keys():
        object.__setattr__(value, name, fields[name])
    return value


def _dump_model(kind: Any, model: Any, path: str) -> Any:
    try:
        if hasattr(kind, "model_dump"):
            data, values = model.model_dump_json(by_alias=True, round_trip=True), kind.model_dump
        else:  # pydantic 1
            data, values = model.json(by_alias=True), kind.dict
    except (ValueError, TypeError) as error:
        raise bad_field(path, f"has no JSON form: {error}") from None
    data = json.loads(data)
    if values(_load(kind, data, path)) != values(model):
        remedy = "look for secret fields, untyped fields and validators that change values"
        raise bad_field(path, f"would arrive with other values: {remedy}")
    return data


def _first_match(convert: Convert, union: Any, value: Any, path: str) -> Any:
    errors = []
    for kind in typing.get_args(union):
        try:
            return convert(kind, value, path)
        except InvalidArgument as error:
            errors.append(error)
    raise max(errors, key=lambda error: len(error.field))  # the alternative that got furthest


@functools.lru_cache(maxsize=None)
def _hints(kind: Any) -> dict[str, Any]:
    try:
        hints = typing.get_type_hints(kind)
    except NameError as error:
        raise bad_field(kind.__name__, f"has a type that its module lacks: {error}") from None
    if dataclasses.is_dataclass(kind):
        return {field.name: hints[field.name] for field in dataclasses.fields(kind)}
    return {**dict.fromkeys(getattr(kind, "_fields", ()), Any), **hints}


def _plain(kind: Any) -> Any:
    """Remove NewType and Annotated."""
    while True:
        if typing.get_origin(kind) is typing.Annotated:
            kind = kind.__origin__
        elif hasattr(kind, "__supertype__"):
            kind = kind.__supertype__
        else:
            return type(None) if kind is None else _unfrozen(kind)


def _is_class(kind: Any) -> bool:
    if typing.get_origin(kind) or not isinstance(kind, type):
        return False
    record = dataclasses.is_dataclass(kind) or hasattr(kind, "_fields") or _is_typed_dict(kind)
    return record or kind in _SCALARS or issubclass(kind, enum.Enum) or _is_model(kind)


def _is_typed_dict(kind: Any) -> bool:
    return hasattr(kind, "__required_keys__")


def _is_model(kind: Any) -> bool:
    return hasattr(kind, "model_validate_json") or hasattr(kind, "parse_raw")


def _mismatch(kind: Any, value: Any, path: str) -> InvalidArgument:
    wanted = kind if typing.get_origin(kind) else kind.__name__
    return bad_field(path, f"has type {type(value).__name__}, but the operation declares {wanted}")
