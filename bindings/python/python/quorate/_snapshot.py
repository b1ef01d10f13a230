"""Read-only configuration values.

All readers share one decoded value, so none may change it. The containers are subclasses of ``dict`` and ``list``, so
that comparisons, ``json.dumps`` and schema validators treat them as ordinary JSON.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, NoReturn


def _read_only(*_: object, **__: object) -> NoReturn:
    raise TypeError("configuration values are read-only; change a copy from copy.deepcopy()")


class _FrozenList(list[Any]):
    __slots__ = ()
    __setitem__ = __delitem__ = __iadd__ = __imul__ = _read_only
    append = clear = extend = insert = pop = remove = reverse = sort = _read_only

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)


class _FrozenDict(dict[str, Any]):
    __slots__ = ()
    __setitem__ = __delitem__ = __ior__ = _read_only
    clear = pop = popitem = setdefault = update = _read_only

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)


class ConfigSnapshot(_FrozenDict):
    """The values under a prefix at one revision: a read-only ``dict``, by key relative to the prefix. A copy of it is
    an ordinary ``dict``."""

    __slots__ = ("_revision",)

    def __init__(self, values: Mapping[str, Any], revision: int) -> None:
        super().__init__(values)
        self._revision = revision

    @property
    def revision(self) -> int:
        """The store's revision at which the prefix had these values."""
        return self._revision


def decode_json(value: bytes) -> Any:
    """A JSON document whose objects and arrays are read-only."""
    return _freeze(json.loads(value))


def _freeze(value: Any) -> Any:
    if isinstance(value, dict):
        return _FrozenDict({key: _freeze(member) for key, member in value.items()})
    if isinstance(value, list):
        return _FrozenList(map(_freeze, value))
    return value
