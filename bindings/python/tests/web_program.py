"""A bare WSGI and ASGI application, or Django's, for test_workers.py. Files in FOLDER control its health check."""

import asyncio
import os
import signal
import sys
import time
from pathlib import Path

import quorate
import quorate.asgi
import quorate.wsgi

NAME, KIND, FOLDER = os.environ["NAME"], os.environ["KIND"], Path(os.environ["FOLDER"])
client = quorate.Client(os.environ["SERVER"], request_timeout=60)
checked = False


def is_starting():
    return not checked and (FOLDER / "slow-start").exists()


def check():
    global checked
    while is_starting():
        time.sleep(0.05)
    checked = True
    return not (FOLDER / "sick").exists()


async def async_check():
    while is_starting():
        await asyncio.sleep(0.05)
    return check()


def respond(path):
    if path != "/":
        client.lock(NAME, ttl=3600).acquire()
    if path == "/hang":
        client.lock(NAME).acquire()
    if path == "/stop":
        os.kill(os.getpid(), signal.SIGTERM)
        # Longer than a drain lasts for new calls.
        time.sleep(4)
    return str(os.getpid()).encode()


def wsgi(environ, start_response):
    body = respond(environ["PATH_INFO"])
    start_response("200 OK", [("Content-Length", str(len(body)))])
    return [body]


async def asgi(scope, receive, send):
    assert scope["type"] == "http"
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": respond(scope["path"])})


if "django" in KIND:
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.core.management import execute_from_command_line
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import re_path

    settings.configure(
        ROOT_URLCONF=__name__,
        WSGI_APPLICATION=f"{__name__}.application",
        ALLOWED_HOSTS=["127.0.0.1"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    )
    urlpatterns = [re_path("", lambda request: HttpResponse(respond(request.path)))]
    wsgi, asgi = get_wsgi_application(), get_asgi_application()

options = {"client": client, "service": NAME, "address": os.environ["ADDRESS"], "ttl": 3600, "check_interval": 0.1}
if KIND == "fastapi":
    import fastapi

    api = fastapi.FastAPI()
    api.mount("", asgi)
    api.add_middleware(quorate.asgi.Middleware, service=NAME)
    options["client"] = quorate.AsyncClient(os.environ["SERVER"])
    app = quorate.asgi.register(api, check=async_check, **options)
elif "asgi" in KIND:
    application = quorate.asgi.register(asgi, check=async_check, **options)
else:
    application = quorate.wsgi.register(wsgi, check=check, **options)

if __name__ == "__main__":
    if "django" in KIND:
        execute_from_command_line()
    elif KIND == "reloader":
        from werkzeug.serving import run_simple

        run_simple("127.0.0.1", int(sys.argv[1]), application, use_reloader=True, extra_files=[FOLDER / "source"])
    elif KIND == "werkzeug":
        from werkzeug.serving import run_simple

        run_simple("127.0.0.1", int(sys.argv[1]), application)
    else:
        from wsgiref.simple_server import make_server

        make_server("127.0.0.1", int(sys.argv[1]), application).serve_forever()
