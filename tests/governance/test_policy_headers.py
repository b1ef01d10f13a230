"""Policies with request headers and verified callers in the server, as `explain` shows them."""

import json

import pytest

POLICY = """\
service: orders
subsets: {stable: version=1, canary: version=2}
routes:
  - {name: testers, match: {headers: {X-Group: [beta, "a,b"]}}, to: {subset: canary}}
  - {name: main, to: [{subset: canary, weight: 1}, {subset: stable, weight: 1}], sticky: headers.x-user}
callers: {verified: true}
"""


@pytest.fixture(scope="module")
def server(module_servers):
    server = module_servers.start("serve")
    for version in "12":
        body = json.dumps({"version": version, "ttl": "1h"})
        assert server.http(f"/v1/services/orders/instances/127.0.0.1:{version}", body, method="PUT")[0] == 200
    server.quorate("policy", "apply", "-", stdin=POLICY)
    return server


@pytest.mark.parametrize(
    ("flags", "query", "expected"),
    [
        (["--header", "X-GROUP: beta"], "headers=X-GROUP=beta", ("testers", 1, True)),
        (["--header", "x-group=a", "--header", "x-group=b"], "headers=x-group=a,x-group=b", ("testers", 1, True)),
        (["--label", "x-group=beta"], "labels=x-group=beta", ("main", 2, True)),
        (["--header", "x-user=42", "--unverified"], "headers=x-user=42&unverified=true", ("main", 1, False)),
    ],
)
def test_explain_takes_headers_on_the_command_line_and_over_http(server, flags, query, expected):
    way = json.loads(
        server.quorate("policy", "explain", "orders", "--caller", "web", *flags, "--output", "json").stdout
    )
    assert (way["route"], len(way["destinations"]), way["admitted"]) == expected
    assert json.loads(server.http(f"/v1/policies/orders/explain?caller=web&{query}")[1]) == way


def test_a_header_without_a_value_is_a_usage_error(server):
    done = server.quorate("policy", "explain", "orders", "--header", "x-user", check=False)
    assert done.returncode == 2 and "NAME=VALUE" in done.stderr
    assert server.http("/v1/policies/orders/explain?headers=x-user")[0] == 400


def test_an_invalid_header_name_is_a_usage_error(server):
    done = server.quorate("policy", "explain", "orders", "--header", "x user: 1", check=False)
    assert done.returncode == 2 and 'invalid header name "x user"' in done.stderr
    assert server.http("/v1/policies/orders/explain?headers=x%20user=1")[0] == 400
