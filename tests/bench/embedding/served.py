"""The CPU time of a request served with ``register`` and ``Middleware``, beside the application without the SDK."""

import json
import socket
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection

from rounds import compare, python

REQUESTS = 300
#: The headers of a call through an adapter.
HEADERS = {"accept": "*/*", "connection": "keep-alive", "user-agent": "bench", "quorate-caller": "default/bench"}


def serve_fastapi(fd: int, address: str, service: str) -> None:
    import fastapi
    import uvicorn

    app = api = fastapi.FastAPI()

    @api.get("/items/{number}")
    async def item(number: int) -> dict[str, int]:
        return {"number": number}

    @api.get("/cpu")
    async def cpu() -> float:
        return time.process_time()

    if service:
        import quorate.asgi

        api.add_middleware(quorate.asgi.Middleware, service=service)
        app = quorate.asgi.register(api, quorate.AsyncClient(), service, address)
    config = uvicorn.Config(app, log_level="warning", timeout_keep_alive=60)
    uvicorn.Server(config).run([socket.socket(fileno=fd)])


def serve_flask(fd: int, address: str, service: str) -> None:
    import flask
    from gunicorn.app.base import BaseApplication

    class Gunicorn(BaseApplication):
        def load_config(self) -> None:
            # The default worker has no keep-alive.
            options = {"bind": f"fd://{fd}", "worker_class": "gthread", "keepalive": 60, "loglevel": "warning"}
            for name, value in options.items():
                self.cfg.set(name, value)
            self.cfg.set("control_socket_disable", True)

        def load(self) -> flask.Flask:
            app = flask.Flask("bench")
            app.add_url_rule("/items/<int:number>", "item", lambda number: {"number": number})
            app.add_url_rule("/cpu", "cpu", lambda: str(time.process_time()))
            if service:
                import quorate.wsgi

                client = quorate.Client()
                app.wsgi_app = quorate.wsgi.Middleware(app.wsgi_app, client, service)
                app.wsgi_app = quorate.wsgi.register(app.wsgi_app, client, service, address)
            return app

    Gunicorn().run()


FRAMEWORKS = {"FastAPI": serve_fastapi, "Flask": serve_flask}


@contextmanager
def application(framework: str, service: str) -> Iterator[Callable[[], float]]:
    """``service``: empty for the bare application."""

    def get(path: str) -> bytes:
        http.request("GET", path, headers=HEADERS)
        return http.getresponse().read()

    def measure() -> float:
        began = float(get("/cpu"))
        for number in range(REQUESTS):
            assert json.loads(get(f"/items/{number}")) == {"number": number}
        return (float(get("/cpu")) - began) / (REQUESTS + 1)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        # gunicorn does not set this on a socket that it inherits.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        fd, address = listener.fileno(), f"127.0.0.1:{listener.getsockname()[1]}"
        with (
            python(__file__, framework, str(fd), address, service, pass_fds=[fd]),
            closing(HTTPConnection(address, timeout=30)) as http,
        ):
            yield measure


def main() -> None:
    for framework in FRAMEWORKS:
        with application(framework, "python-served") as ours, application(framework, "") as bare:
            compare(f"request served: {framework}", ours, bare)


if __name__ == "__main__":
    if sys.argv[1:]:
        FRAMEWORKS[sys.argv[1]](int(sys.argv[2]), *sys.argv[3:])
    else:
        main()
