"""Orders, a Django project in one file: it has each order priced, and queues it for the ledger."""

# mypy: disable-error-code="import-untyped"
import os

import quorate.requests
import quorate.wsgi
import requests
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path

JSON = "application/json"

client = quorate.Client()  # Quorate
http = requests.Session()
http.mount("http://", quorate.requests.Adapter(client))  # Quorate


def place_order(request: HttpRequest) -> HttpResponse:
    quote = http.post("http://pricing/quotes", request.body, headers={"Content-Type": JSON}, timeout=30)
    if quote.ok:
        client.queue("orders").put(quote.content)
    return HttpResponse(quote.content, JSON, quote.status_code)


def echo(request: HttpRequest) -> HttpResponse:
    return HttpResponse(request.body or b"{}", JSON)


urlpatterns = [path("orders", place_order), path("echo", echo)]
settings.configure(
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
    # A caller's Host header has the service's name or the instance's address.
    ALLOWED_HOSTS=["orders", os.environ["ADDRESS"].split(":")[0]],
)

# In a larger project, this line is in wsgi.py.
application = quorate.wsgi.register(get_wsgi_application(), client, "orders", os.environ["ADDRESS"])  # Quorate
