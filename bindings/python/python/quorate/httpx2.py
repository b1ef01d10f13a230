"""``quorate.httpx`` for httpx2, a fork with the same interface and its own classes. Needs the extra ``httpx2``."""

from importlib.util import find_spec

_spec = find_spec("quorate.httpx")
exec(_spec.loader.get_code(_spec.name))
