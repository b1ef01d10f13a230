"""A request's body, as far as retries and JSON-RPC need to know it."""

from __future__ import annotations

import io
from typing import Any

_BUFFERS = (io.BytesIO, io.StringIO)
_DATA = (bytes, bytearray, memoryview, str)


def is_in_memory(source: object) -> bool:
    """A file or a generator is not, and is sent only once."""
    if isinstance(source, (list, tuple)):
        return all(isinstance(part, _DATA) for part in source)
    return source is None or isinstance(source, _DATA) or (isinstance(source, _BUFFERS) and not source.closed)


class Body:
    """Create it before the library reads from ``source``."""

    def __init__(self, source: object) -> None:
        self.is_in_memory = is_in_memory(source)
        self._source = source if self.is_in_memory else None
        self._start = self._source.tell() if isinstance(self._source, _BUFFERS) else 0

    def rewind(self) -> None:
        if isinstance(self._source, _BUFFERS):
            self._source.seek(self._start)

    def content(self) -> bytes:
        """Empty unless the body is in memory."""
        source = self._source.getvalue()[self._start :] if isinstance(self._source, _BUFFERS) else self._source
        parts: Any = source if isinstance(source, (list, tuple)) else [source or b""]
        return b"".join(part.encode(errors="replace") if isinstance(part, str) else part for part in parts)
