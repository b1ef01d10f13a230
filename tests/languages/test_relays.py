"""The same scenarios for the HTTP middleware and adapters of every language.

A relay is the service `relay` behind its language's middleware, with the exempt path /exempt. It responds with the
caller that its handler sees. Given `x-call: METHOD URL`, it makes that call through its language's adapter instead,
and responds with the status or with `error`. `x-own-user` becomes that call's own header `x-user`.
`x-status` and `x-mark` set the status and the header `quorate-refused` of the handler's response.
"""

import functools
import http.client
import itertools
import json
import re
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import quorate
from canary import FAST, cli
from programs import HERE, go_program, spring_program
from servers import ROOT, TIMEOUT, until

RELAYS = {
    "rust": lambda _: [ROOT / "target/debug/quorate-relay"],
    "python-wsgi": lambda _: [sys.executable, HERE / "relay/relay.py", "wsgi"],
    "python-asgi": lambda _: [sys.executable, HERE / "relay/relay.py", "asgi"],
    "node-fetch": lambda _: ["node", HERE / "relay/relay.mjs", "fetch"],
    "node-undici": lambda _: ["node", HERE / "relay/relay.mjs", "undici"],
    "go": lambda directory: go_program("./relay", directory / "relay"),
    "spring": lambda directory: [
        *spring_program(HERE / "relay/Relay.java", directory),
        *("--spring.application.name=relay", "--server.address=127.0.0.1", "--server.port=0"),
        *("--quorate.registration.enabled=false", "--quorate.admission.exempt=/exempt"),
        f"--quorate.request-timeout={TIMEOUT}s",
    ],
}
HANG = "hang"
OVERLOADED = (429, {"retry-after": "60"})
LIMITED = (429, {"retry-after": "60", "quorate-refused": "limited"})
DENIED = (403, {"quorate-refused": "denied"})
#: Header values, in UTF-8 and not, and their spelling after a hop.
USERS = {
    "José".encode(): "Jos%C3%A9",
    "李".encode(): "%E6%9D%8E",
    "王".encode(): "%E7%8E%8B",
    b"Jos\xe9": "Jos%E9",
    b"Jos\xe8": "Jos%E8",
    b"100%\tsure": "100%%09sure",
}
numbers = itertools.count()


class Relay:
    def __init__(self, servers, command, server, **environment):
        environment |= {"QUORATE_ENDPOINTS": server.client, "QUORATE_CALLER": "relay"}
        self.program = servers.spawn(f"relay-{next(numbers)}", *command, env=environment)
        listening = lambda: re.search(r"relay on port (\d+)\.", self.program.output())  # noqa: E731
        self.port = int(self.program.until("the relay listens", listening, timeout=300)[1])

    def get(self, path="/", **headers):
        """The status, headers and text of the response."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT)
        try:
            connection.request("GET", path, headers={name.replace("_", "-"): value for name, value in headers.items()})
            response = connection.getresponse()
            return response.status, response.headers, response.read().decode()
        finally:
            connection.close()

    def call(self, backend, method="GET", **headers):
        status, _, text = self.get(x_call=f"{method} http://{backend.name}/", **headers)
        assert status == 200, text
        return text


class Backend:
    """A service with one instance for each version. Together they give `responses` in turn, and then 200."""

    def __init__(self, servers, server, versions, responses=(), **policy):
        self.name, self.server, self.requests = f"backend-{next(numbers)}", server, []
        script, ended, requests = iter(responses), threading.Event(), self.requests

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                requests.append((self.server, self.headers))
                response = next(script, 200)
                if response == HANG:
                    ended.wait()
                    return
                status, headers = response if isinstance(response, tuple) else (response, {})
                self.send_response(status)
                for name, value in {**headers, "content-length": "0"}.items():
                    self.send_header(name, value)
                self.end_headers()

            do_POST = do_GET

        apply(
            server, self.name, balance={"algorithm": "weighted_round_robin", "slow_start": {"window": "0s"}}, **policy
        )
        client = servers.enter_context(quorate.Client(server.client, request_timeout=TIMEOUT))
        for version in versions:
            instance = servers.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
            instance.version = version
            threading.Thread(target=instance.serve_forever, args=[0.01], daemon=True).start()
            servers.callback(instance.shutdown)
            servers.enter_context(client.register(self.name, f"127.0.0.1:{instance.server_port}", version=version))
        servers.callback(ended.set)

    def figures(self, calls):
        """The relay's row in the service's traffic, once it has this many attempts."""

        def reported():
            services = json.loads(self.server.http(f"/v1/traffic/{self.name}?window=10m")[1])["services"]
            return next((row for service in services for row in service["rows"] if row["calls"] == calls), None)

        return until("the attempts are reported", reported)


def apply(server, service, **policy):
    cli(server, "policy", "apply", "-", "--wait", stdin=json.dumps({"service": service, **policy}))


@pytest.fixture(scope="module", params=RELAYS)
def command(request, tmp_path_factory):
    return RELAYS[request.param](tmp_path_factory.mktemp("relay"))


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FAST)


@pytest.fixture(scope="module")
def running(module_servers, command, server):
    relay = Relay(module_servers, command, server)
    yield relay
    relay.program.kill()


@pytest.fixture
def relay(running, server):
    apply(server, "relay", propagate_headers=["x-user"])
    return running


@pytest.fixture
def backend(servers, server):
    return functools.partial(Backend, servers, server)


def test_the_first_request_is_read_by_the_policy(servers, command, server, backend):
    apply(server, "relay", propagate_headers=["x-user"])
    subsets = {"one": "version=1", "two": "version=2"}
    route = {"name": "ann", "match": {"headers": {"x-user": ["ann"]}}, "to": [{"subset": "two"}]}
    shop = backend("12", subsets=subsets, routes=[route, {"name": "main", "to": [{"subset": "one"}]}])
    assert Relay(servers, command, server).call(shop, x_user="ann") == "200"
    assert [instance.version for instance, _ in shop.requests] == ["2"]


def test_a_rejection_says_whether_it_concerns_only_its_caller(relay, server):
    hourly = {"rate": "1/h", "burst": 1}
    limits = [
        {"name": "fair", "match": {"path": {"exact": "/fair"}}, "per": "headers.x-user", **hourly},
        {"name": "total", "match": {"path": {"exact": "/total"}}, **hourly},
    ]
    apply(server, "relay", callers={"verified": False, "deny": ["crawler"]}, limits=limits)

    def rejection(path, **headers):
        status, headers, text = relay.get(path, **headers)
        assert headers["content-type"].startswith("application/json")
        return status, json.loads(text)["code"], headers["quorate-refused"], int(headers.get("retry-after", 0)) > 3000

    assert rejection("/", quorate_caller="default/crawler") == (403, "permission_denied", "denied", False)
    assert [relay.get("/fair", x_user=user)[0] for user in ("ann", "bob")] == [200, 200]
    assert rejection("/fair", x_user="ann") == (429, "resource_exhausted", "limited", True)
    assert relay.get("/total")[0] == 200
    assert rejection("/total") == (429, "resource_exhausted", None, True)


def test_a_rejection_does_not_reveal_the_registry(servers, command):
    server = servers.start("serve", "--bcrypt-cost", 4)
    for user in ("root", "secret-login"):
        server.quorate("user", "add", user, stdin="password\n")
    server.quorate("user", "grant-role", "root", "root")
    server.quorate("auth", "enable")
    relay = Relay(servers, command, server, QUORATE_USER="secret-login", QUORATE_PASSWORD="password")
    status, _, text = relay.get()
    message = "the service cannot check its policy; try again later"
    assert (status, json.loads(text)) == (503, {"code": "unavailable", "message": message})
    assert relay.get("/exempt")[0] == 200


def test_a_policy_can_require_a_certificate(relay, server):
    def seen(path):
        status, _, text = relay.get(path, quorate_caller="default/web")
        return text if status == 200 else status

    assert seen("/") == "default/web"
    apply(server, "relay", callers={"allow": ["web"], "verified": True})
    assert (seen("/"), seen("/exempt")) == (403, "")
    apply(server, "relay", callers={"allow": ["web"], "verified": True, "mode": "audit"})
    assert seen("/") == "default/web"


def test_only_the_named_headers_reach_the_next_hop(relay, backend):
    shop = backend("11", [503])
    relay.call(shop, x_user="ann", x_other="1", authorization="Bearer secret", cookie="a=1")
    relay.call(shop, x_user="ann", x_own_user="bob")
    relay.call(shop)
    assert [headers.get_all("x-user") for _, headers in shop.requests] == [["ann"], ["ann"], ["bob"], None]
    assert not any(name in headers for _, headers in shop.requests for name in ("x-other", "authorization", "cookie"))


def test_the_values_of_a_repeated_header_are_joined_with_commas(relay, backend):
    shop = backend("1")
    # The two names differ only in their letter case.
    relay.call(shop, x_user="a", X_User="b, c")
    assert shop.requests[0][1].get_all("x-user") == ["a,b, c"]


def test_a_value_beyond_ascii_has_one_spelling_after_any_number_of_hops(relay, backend):
    shop = backend("1")
    for user in [*USERS, *USERS.values()]:
        relay.call(shop, x_user=user)
    assert [headers["x-user"] for _, headers in shop.requests] == [*USERS.values()] * 2


def test_a_value_beyond_ascii_is_one_limit_key_at_every_hop(relay, server):
    apply(server, "relay", limits=[{"name": "names", "per": "headers.x-user", "rate": "1/h", "burst": 1}])
    assert [relay.get(x_user=user)[0] for user in USERS] == [200] * len(USERS)
    assert [relay.get(x_user=user)[0] for user in USERS.values()] == [429] * len(USERS)


def test_a_route_sees_a_value_beyond_ascii_in_that_spelling(relay, backend):
    route = {"name": "li", "match": {"headers": {"x-user": ["%E6%9D%8E"]}}, "to": [{"subset": "two"}]}
    routes = [route, {"name": "main", "to": [{"subset": "one"}]}]
    shop = backend("12", subsets={"one": "version=1", "two": "version=2"}, routes=routes)
    for user in ("李", "王"):
        relay.call(shop, x_user=user.encode())
        relay.call(shop, x_own_user=user.encode())
    assert [instance.version for instance, _ in shop.requests] == ["2", "2", "1", "1"]


def test_a_header_keeps_a_user_on_the_version_that_every_client_picks(relay, backend, server):
    split = {
        "name": "main",
        "sticky": "headers.x-user",
        "to": [{"subset": name, "weight": 1} for name in ("one", "two")],
    }
    shop = backend("12", subsets={"one": "version=1", "two": "version=2"}, routes=[split])
    users = [f"user-{number}" for number in range(20)]
    for user in users:
        relay.call(shop, x_user=user)
        relay.call(shop, x_own_user=user)
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        client.discover(shop.name)
        picked = [client.pick(shop.name, headers={"X-User": user}).instance.version for user in users for _ in "ab"]
    assert [instance.version for instance, _ in shop.requests] == picked
    assert set(picked) == {"1", "2"}


@pytest.mark.parametrize(
    ("method", "call", "responses", "result", "attempts"),
    [
        pytest.param("GET", {}, [503, 504], "200", 3, id="failures"),
        pytest.param("GET", {}, [503] * 9, "503", 3, id="each-instance-once"),
        pytest.param("GET", {}, [404], "404", 1, id="callers-error"),
        pytest.param("POST", {}, [503], "503", 1, id="not-idempotent"),
        pytest.param("GET", {}, [OVERLOADED], "200", 2, id="overload"),
        pytest.param("GET", {}, [LIMITED], "429", 1, id="refusal"),
        pytest.param("GET", {}, [(500, LIMITED[1])], "200", 2, id="marked-failure"),
        pytest.param("GET", {"retry_on": ["overloaded"]}, [LIMITED], "429", 1, id="refusal-under-retry-on"),
        pytest.param("GET", {"retry_on": ["overloaded"]}, [OVERLOADED, 500], "500", 2, id="retry-on"),
        pytest.param("GET", {"attempts": 2}, [503] * 9, "503", 2, id="attempts"),
        pytest.param("GET", {"try_timeout": "200ms", "attempts": 2}, [HANG] * 9, "error", 2, id="try-timeout"),
        pytest.param("GET", {"timeout": "200ms"}, [HANG] * 9, "error", 1, id="timeout"),
    ],
)
def test_attempts(relay, backend, method, call, responses, result, attempts):
    shop = backend("111", responses, call=call)
    assert relay.call(shop, method) == result
    shop.figures(attempts)
    instances = [instance for instance, _ in shop.requests]
    assert len(instances) == len(set(instances)) <= attempts


def test_the_retry_budget_bounds_retries(relay, backend):
    shop = backend("111", [503] * 9, retry_budget={"ratio": 0, "per_second": 0})
    assert (relay.call(shop), len(shop.requests)) == ("503", 1)


def test_refusals_count_against_no_instance(relay, backend):
    shop = backend("11", [LIMITED, DENIED, LIMITED], breaker={"consecutive_failures": 1})
    assert [relay.call(shop) for _ in range(13)] == ["429", "403", "429"] + ["200"] * 10
    assert len({instance for instance, _ in shop.requests[1:5]}) == 2
    row = shop.figures(13)
    assert (row["outcomes"]["ok"], row["outcomes"]["refused"], row.get("statuses")) == (10, 3, None)


@pytest.mark.parametrize("path", ["/", "/exempt"])
def test_a_response_that_passes_a_refusal_on_is_marked(relay, backend, path):
    cases = [
        # The downstream response, the handler's status and its own mark, and the marks that its caller sees.
        (LIMITED, 429, "", ["limited"]),
        (DENIED, 403, "", ["denied"]),
        (LIMITED, 429, "denied", ["denied"]),
        (LIMITED, 200, "", None),
        (LIMITED, 503, "", None),
        ((500, LIMITED[1]), 429, "", None),
        (403, 403, "", None),
        (OVERLOADED, 429, "", None),
    ]
    shop = backend("1", [case[0] for case in cases])
    for downstream, status, own, expected in cases:
        mark = {"x_mark": own} if own else {}
        seen, headers, _ = relay.get(path, x_call=f"GET http://{shop.name}/", x_status=status, **mark)
        assert (seen, headers.get_all("quorate-refused")) == (status, expected), downstream


def test_reports_have_statuses_and_sampled_traces(relay, backend):
    shop = backend("1", [500, 500, 404, 200])
    ids = [f"{number:032x}" for number in range(1, 5)]
    for trace, flags in zip(ids, ["01", "00", "00", "01"], strict=True):
        relay.call(shop, traceparent=f"00-{trace}-00f067aa0ba902b7-{flags}")
    row = shop.figures(4)
    assert row["statuses"] == {"404": 1, "500": 2}
    assert {trace["trace_id"]: trace["failed"] for trace in row["traces"]} == {ids[0]: True, ids[3]: False}


def test_the_tower_layer_reports_the_requests_that_it_serves(servers):
    server = servers.start("serve", *FAST)
    relay = Relay(servers, RELAYS["rust"](None), server, RELAY_REGISTERS="1")
    relay.get("/exempt", x_status=500)
    relay.get(x_status=429, x_mark="limited")
    for status in [401, 503, 404, 200]:
        relay.get(x_status=status)

    def shares():
        services = json.loads(server.http("/v1/traffic/relay?window=10m")[1])["services"]
        return [row.get("success_ratio") for service in services for row in service["rows"]]

    until("a quarter of the calls succeed", lambda: 0.25 in shares())
