"""The HTTP servers of a sandbox's stubs."""

from __future__ import annotations

import inspect
import io
import socket
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from socketserver import ThreadingMixIn
from typing import Any
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

from ._network import serving

Application = Callable[..., Iterable[bytes]] | Callable[..., Awaitable[None]]

#: The key of the environment as the request alone gives it.
_OWN = "quorate.environ"


def stub_server(application: Application, timeout: float) -> AbstractContextManager[str]:
    """Runs a WSGI or an ASGI application on a free port, and yields its address."""
    if inspect.iscoroutinefunction(application) or inspect.iscoroutinefunction(type(application).__call__):
        return _asgi_server(application, timeout)

    def call(environ: dict[str, Any], start_response: Callable[..., Any]) -> Any:
        # wsgiref adds the process's variables, of which HTTP_PROXY would look like a header.
        standard = {name: value for name, value in environ.items() if name.startswith("wsgi.")}
        return application({**standard, **environ[_OWN]}, start_response)

    return serving(make_server("127.0.0.1", 0, call, _WsgiServer, _WsgiRequest))


class _WsgiServer(ThreadingMixIn, WSGIServer):
    daemon_threads = True
    request_queue_size = socket.SOMAXCONN


class _WsgiRequest(WSGIRequestHandler):
    """Reads the whole body first, because wsgiref knows neither chunks nor a body's end."""

    # Makes the base class respond to `Expect: 100-continue`.
    protocol_version = "HTTP/1.1"

    def parse_request(self) -> bool:
        if not super().parse_request():
            return False
        try:
            if "chunked" in self.headers.get("Transfer-Encoding", "").lower():
                self._body = b"".join(self._chunks())
            else:
                self._body = self._read(int(self.headers.get("Content-Length") or 0))
        except ValueError:
            self.send_error(400, "The request's body is malformed or incomplete")
            return False
        return True

    def get_environ(self) -> dict[str, Any]:
        environ = super().get_environ()
        if "Content-Type" not in self.headers:
            del environ["CONTENT_TYPE"]
        environ |= {"wsgi.input": io.BytesIO(self._body), "wsgi.input_terminated": True, "wsgi.multithread": True}
        return {**environ, _OWN: environ}

    def _chunks(self) -> Iterator[bytes]:
        while size := int(self.rfile.readline().partition(b";")[0], 16):
            yield self._read(size)
            self.rfile.readline()
        # The trailers.
        while self.rfile.readline().strip():
            pass

    def _read(self, size: int) -> bytes:
        if size < 0 or len(data := self.rfile.read(size)) < size:
            raise ValueError
        return data


@contextmanager
def _asgi_server(application: Application, timeout: float) -> Iterator[str]:
    try:
        import uvicorn
    except ImportError as error:
        raise ImportError("a stub that is an ASGI application needs uvicorn; run 'pip install uvicorn'") from error
    server = uvicorn.Server(uvicorn.Config(application, log_config=None, timeout_graceful_shutdown=0))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        thread = threading.Thread(target=server.run, args=([listener],), name="quorate-sandbox", daemon=True)
        thread.start()
        try:
            for _ in range(int(timeout * 200)):
                thread.join(0.005)
                if server.started or not thread.is_alive():
                    break
            if not server.started:
                raise RuntimeError("the stub's application has not started; see the log 'uvicorn.error'")
            yield address
        finally:
            server.should_exit = True
            thread.join(timeout)
