"""Tests of orders and pricing, each without the other services. pytest.ini turns the sandbox on."""

# mypy: disable-error-code="import-untyped, no-untyped-def, no-untyped-call"
import json

import django.test
import orders
import pricing
import pytest
import quorate
from fastapi.testclient import TestClient

ORDER = {"item": "tea", "quantity": 2}


def returning(body, first=lambda: None):
    """A WSGI application that calls `first`, and responds with JSON."""

    def application(environ, start_response):
        first()
        start_response("200 OK", [("Content-Type", "application/json")])
        return [json.dumps(body).encode()]

    return application


@pytest.fixture
def api():
    with TestClient(pricing.app) as api:
        yield api


@pytest.mark.parametrize("total", [8, 10])
def test_an_order_is_priced_and_queued(quorate_sandbox, total):
    quorate_sandbox.stub("pricing", returning({"total": total}))
    response = django.test.Client(HTTP_HOST="orders").post("/orders", ORDER, "application/json")
    assert response.json() == {"total": total}
    with orders.client.queue("orders").claim(timeout=0) as claim:
        assert claim.value == response.content


def test_quotes_continue_during_an_outage(quorate_sandbox, api):
    quorate_sandbox.stub("storefront", returning({"tea": 4}))
    quorate_sandbox.cut()
    assert api.post("/quotes", json=ORDER).json()["total"] == 8
    quorate_sandbox.restore()
    assert api.post("/catalog").status_code == 204


def test_no_catalog_is_published_without_the_lock(quorate_sandbox, api):
    quorate_sandbox.stub("storefront", returning({}, first=lambda: quorate_sandbox.take_away("publishing-catalog")))
    assert api.post("/catalog").status_code == 409
    with quorate.Client() as client:
        assert client.get("catalog") is None
