"""Builds dataclasses from JSON that a user might have edited."""

import dataclasses
import json
from typing import Any, get_args, get_origin, get_type_hints

EXPECTED = {bool: 'true or false', int: 'an integer', float: 'a number', str: 'a string', list: 'a list', dict: 'a mapping'}


def _require(kind: type, value: object, place: str) -> None:
    if type(value) is not kind and (kind, type(value)) != (float, int):
        raise ValueError(f'{place} must be {EXPECTED[kind]}, not {json.dumps(value)[:40]}')


def decode(kind: Any, value: Any, place: str) -> Any:
    """Return `value` as the annotated type `kind`. A ValueError names the field, starting with `place`."""
    if (origin := get_origin(kind)) in (list, tuple):
        _require(list, value, place)
        return origin(decode(get_args(kind)[0], item, f'{place}[{index}]') for index, item in enumerate(value))
    if not (isinstance(kind, type) and dataclasses.is_dataclass(kind)):
        _require(origin or kind, value, place)
        if kind in (int, float) and value < 0:
            raise ValueError(f'{place} must not be negative')
        return value
    _require(dict, value, place)
    types = get_type_hints(kind)
    required = {field.name for field in dataclasses.fields(kind) if field.default is field.default_factory is dataclasses.MISSING}
    if unknown := set(value) - set(types):
        raise ValueError(f'{place} has the unknown field "{min(unknown)}"')
    if missing := required - set(value):
        raise ValueError(f'{place} lacks the field "{min(missing)}"')
    return kind(**{name: decode(types[name], item, f'{place}.{name}') for name, item in value.items()})
