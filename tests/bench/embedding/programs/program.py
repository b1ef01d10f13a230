"""Python's callers and servers for costs.py."""

import itertools
import socket
import sys

library, service, *target = sys.argv[1:]
BODY = b'{"id":7,"name":"kettle"}'


def numbers():
    counter = itertools.count()
    for line in sys.stdin:
        yield from itertools.islice(counter, int(line))
        print(flush=True)


def call_requests(url):
    import requests

    with requests.Session() as http:
        if service:
            import quorate.requests

            http.mount("http://", quorate.requests.Adapter(quorate.Client()))
        for number in numbers():
            assert http.get(f"{url}{number}").content == BODY


def call_httpx(url):
    import httpx

    transport = None
    if service:
        import quorate.httpx

        transport = quorate.httpx.Transport(quorate.Client())
    with httpx.Client(transport=transport) as http:
        for number in numbers():
            assert http.get(f"{url}{number}").content == BODY


def call_aiohttp(url):
    import asyncio

    import aiohttp

    async def main():
        middlewares = []
        if service:
            import quorate.aiohttp

            middlewares.append(quorate.aiohttp.Middleware(quorate.AsyncClient()))
        async with aiohttp.ClientSession(middlewares=middlewares) as http:
            for number in numbers():
                async with http.get(f"{url}{number}") as response:
                    assert await response.read() == BODY

    asyncio.run(main())


def call_grpcio(address):
    import grpc

    if service:
        import quorate.grpc

    marked = {"idempotent": True, "labels": {"quorate.safe_to_race": "true"}}
    channel = quorate.grpc.Channel(quorate.Client(), service, **marked) if service else grpc.insecure_channel(address)
    check = channel.unary_unary("/grpc.health.v1.Health/Check")
    for _ in numbers():
        assert check(b"")


def serve_fastapi(listener, address):
    import fastapi
    import uvicorn

    app = api = fastapi.FastAPI()

    @api.get("/items/{number}")
    async def item(number: int) -> dict[str, int]:
        return {"number": number}

    if service:
        import quorate.asgi

        api.add_middleware(quorate.asgi.Middleware, service=service)
        app = quorate.asgi.register(api, quorate.AsyncClient(), service, address)
    uvicorn.Server(uvicorn.Config(app, log_level="warning", timeout_keep_alive=60)).run([listener])


def serve_flask(listener, address):
    import flask
    from gunicorn.app.base import BaseApplication

    class Gunicorn(BaseApplication):
        def load_config(self):
            # The default worker has no keep-alive.
            options = {"worker_class": "gthread", "keepalive": 60, "graceful_timeout": 1, "loglevel": "warning"}
            for name, value in {"bind": f"fd://{listener.fileno()}", "control_socket_disable": True, **options}.items():
                self.cfg.set(name, value)

        def load(self):
            app = flask.Flask("bench")
            app.add_url_rule("/items/<int:number>", "item", lambda number: {"number": number})
            if service:
                import quorate.wsgi

                client = quorate.Client()
                app.wsgi_app = quorate.wsgi.Middleware(app.wsgi_app, client=client, service=service)
                app.wsgi_app = quorate.wsgi.register(app.wsgi_app, client, service, address)
            return app

    Gunicorn().run()


if target:
    globals()[f"call_{library}"](*target)
else:
    listener = socket.create_server(("127.0.0.1", 0))
    # gunicorn does not set this on a socket that it inherits.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    port = listener.getsockname()[1]
    print("port", port, flush=True)
    globals()[f"serve_{library.lower()}"](listener, f"127.0.0.1:{port}")
