"""Reads the start of a response of requests without consuming it.

The bytes are recorded and replayed below the HTTP parser, so the program's ``content``, ``iter_content`` and ``raw``
see the original chunks and encoding.
"""

from __future__ import annotations

import http.client
import io
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import requests
import urllib3

from quorate._quorate import MAX_INSPECTED_BYTES

#: A body in chunks of one byte is six times as long on the wire.
_MAX_RECORDED_BYTES = 8 * MAX_INSPECTED_BYTES


class Unavailable(Exception):
    """The response does not come from a connection, or its framing is too long to record."""


@contextmanager
def preview(response: requests.Response) -> Iterator[requests.Response]:
    """A second response with the same body. Afterwards, ``response`` is still unread."""
    original: Any = getattr(response.raw, "_fp", None)
    if not isinstance(original, http.client.HTTPResponse) or original.isclosed():
        raise Unavailable
    recorder = _Recorder(original.fp)
    parser = http.client.HTTPResponse.__new__(http.client.HTTPResponse)
    vars(parser).update(vars(original), fp=io.BufferedReader(recorder))
    second = requests.Response()
    second.raw = urllib3.HTTPResponse(
        parser,
        response.raw.headers,
        response.status_code,
        preload_content=False,
        original_response=parser,
        request_method=response.request.method,
    )
    try:
        yield second
    finally:
        original.fp = io.BufferedReader(_Replay(bytes(recorder.recorded), original.fp))


class _Recorder(io.RawIOBase):
    """Closing it leaves ``source`` open."""

    def __init__(self, source: io.BufferedReader) -> None:
        self._source = source
        self.recorded = bytearray()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if len(self.recorded) > _MAX_RECORDED_BYTES:
            raise Unavailable
        size = _read_once(self._source, buffer)
        self.recorded += buffer[:size]
        return size


class _Replay(io.RawIOBase):
    def __init__(self, recorded: bytes, source: io.BufferedReader) -> None:
        self._recorded, self._source = io.BytesIO(recorded), source

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._recorded.readinto(buffer) or _read_once(self._source, buffer)

    def fileno(self) -> int:
        return self._source.fileno()

    def close(self) -> None:
        super().close()
        self._source.close()


def _read_once(source: io.BufferedReader, buffer: Any) -> int:
    # `readinto1` can wait for the socket although it has buffered bytes to return.
    data = source.read1(len(buffer))
    buffer[: len(data)] = data
    return len(data)
