"""The adapters and the middleware do for a request only what it needs, and nothing is lost by that."""

import sys
from unittest import mock

import pytest
import quorate
import quorate.asgi
import quorate.wsgi
from python_support import ADAPTERS, server, site
from servers import run, until

__all__ = ["server", "site"]


def responding(text, status="200 OK", first=lambda: None):
    def app(_, start_response):
        first()
        start_response(status, [])
        return [text.encode()]

    return app


def calls_into_the_core(work):
    names = []

    def note(_, event, function):
        if event == "c_call":
            owner = getattr(function, "__self__", None)
            if owner is quorate._quorate or isinstance(owner, tuple(native_classes)):
                names.append(function.__name__)

    native_classes = [value for value in vars(quorate._quorate).values() if isinstance(value, type)]
    sys.setprofile(note)
    try:
        work()
    finally:
        sys.setprofile(None)
    return names


@pytest.mark.parametrize("how", ["requests", "httpx"])
@pytest.mark.parametrize("has_policy", [False, True])
def test_a_call_is_one_begin_and_one_finish(site, how, has_policy):
    site.register("shop", site.wsgi(responding("")))
    call = site.adapter(how, "web")
    if has_policy:
        site.apply("shop", routes=[{"name": "beta", "match": {"headers": {"x-group": ["beta"]}}}])
    call("GET", "http://shop/")
    assert calls_into_the_core(lambda: call("GET", "http://shop/")) == ["begin", "_finish"]


def test_a_served_request_is_one_begin_and_one_report(site):
    app = quorate.wsgi.Middleware(responding(""), service="shop", client=site.client())
    site.apply("shop", limits=[{"name": "fair", "rate": "100/s", "per": "headers.x-key"}])

    def serve():
        app({"REQUEST_METHOD": "GET", "HTTP_QUORATE_CALLER": "default/web"}, mock.Mock()).close()

    serve()
    assert calls_into_the_core(serve) == ["begin_serving", "report_served"]


@pytest.mark.parametrize("how", ADAPTERS)
def test_a_policy_that_arrives_during_the_first_attempt_routes_the_retry_by_the_whole_request(site, how):
    def change():
        for version in "12":
            site.register("shop", site.wsgi(responding(version)), version=version)
        match = {"method": ["PUT"], "path": {"prefix": "/new"}, "headers": {"x-group": ["beta"]}}
        routes = [
            {"name": "new", "match": match, "to": [{"subset": "new"}]},
            {"name": "main", "to": [{"subset": "old"}]},
        ]
        site.apply("shop", subsets={"old": "version=1", "new": "version=2"}, routes=routes)
        until("the caller knows them", lambda: len(site.clients[-1].service("shop").view.instances) == 3)

    site.register("shop", site.wsgi(responding("", "500 Failed", change)))
    assert site.adapter(how)("PUT", "http://shop/new", headers={"x-group": "beta"}).text == "2"


def test_an_adapter_does_not_import_opentelemetry(site):
    site.register("shop", site.wsgi(responding("")))
    program = """
import sys, quorate, quorate.requests, requests
session = requests.Session()
client = quorate.Client(sys.argv[1], namespace=sys.argv[2], request_timeout=60)
session.mount("http://", quorate.requests.Adapter(client))
print(session.get("http://shop/").status_code, "opentelemetry" in sys.modules)
"""
    assert run(sys.executable, "-c", program, site.server.url, site.namespace).stdout.split() == ["200", "False"]


def test_both_kinds_of_middleware_take_the_same_keywords_and_refuse_the_other_order(site):
    client, app = site.client(), responding("")
    for kind, swapped in (quorate.wsgi, ("shop", client)), (quorate.asgi, (client, "shop")), (quorate.asgi, (client,)):
        kind.Middleware(app, service="shop", client=client)
        with pytest.raises(TypeError, match='service="shop", client=client'):
            kind.Middleware(app, *swapped)
