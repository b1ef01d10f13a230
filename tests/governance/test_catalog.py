"""Policies in the server: `quorate policy`, the HTTP routes, delivery, rights and the mirror."""

import json
import signal

import jsonschema
import pytest
import quorate
from servers import QUORATE, run, until

SPLIT = """\
# The canary.
service: {name}
subsets: {{stable: version=1, canary: version=2}}
routes:
  - name: main
    to: [{{subset: canary, weight: {canary}}}, {{subset: stable, weight: {stable}}}]
"""


def split(name, canary):
    return SPLIT.format(name=name, canary=canary, stable=100 - canary)


def policy(server, *arguments, **options):
    return json.loads(server.quorate("policy", *arguments, "--output", "json", **options).stdout)


def apply(server, text, *flags, **options):
    return policy(server, "apply", "-", *flags, stdin=text, **options)


def rejected(server, code, *arguments, **options):
    done = server.quorate("policy", *arguments, check=False, **options)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def register(server, service, *versions):
    for number, version in enumerate(versions, 1):
        body = json.dumps({"version": version, "ttl_ms": 600_000})
        assert server.http(f"/v1/services/{service}/instances/127.0.0.1:{number}", body, method="PUT")[0] == 200


def revision_at(client, service):
    found = client.policy(service)
    return found and found.revision


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", "--traffic-interval", "200ms")


def test_apply_keeps_the_text_and_makes_a_revision_only_of_a_change(server):
    outcome = apply(server, split("a/web", 10), "--why", "first")
    [created] = outcome["changes"]
    assert "has no instance" in outcome["previews"][0]["warnings"][0]
    assert server.quorate("policy", "get", "a/web").stdout == split("a/web", 10)
    [again] = apply(server, "\ufeff---\n" + split("a/web", 10).replace("\n", "\r\n"))["changes"]
    assert (again["change"], again["revision"]) == ("unchanged", created["revision"])

    first = str(created["revision"])
    [updated] = apply(server, split("a/web", 25), "--if-revision", first)["changes"]
    assert {"field": "routes[main].to[canary].weight", "before": 10, "after": 25} in updated["fields"]
    assert policy(server, "diff", "a/web")["changes"] == [updated]
    for stale in ("0", first):
        assert "has changed" in rejected(server, 8, "apply", "-", "--if-revision", stale, stdin=split("a/web", 50))
    assert "25 -> 50" in rejected(server, 1, "diff", "-", "--exit-code", stdin=split("a/web", 50))

    policy(server, "rollback", "a/web")
    policy(server, "delete", "a/web")
    rejected(server, 6, "get", "a/web")
    policy(server, "rollback", "a/web")
    assert policy(server, "get", "a/web")["text"] == split("a/web", 10)
    history = policy(server, "history", "a/web")
    assert [one["action"].split()[0] for one in history] == ["roll", "delete", "roll", "apply", "apply"]
    assert history[-1]["why"] == "first"
    assert f"policy a/web: apply (revision {first})" in server.quorate("audit").stdout


def test_the_history_is_bounded(server):
    for canary in range(25):
        assert server.http("/v1/policies", split("b/web", canary))[0] == 200
    history = policy(server, "history", "b/web")
    assert len(history) == 21
    assert policy(server, "get", "b/web", "--revision", history[-1]["revision"])["text"] == split("b/web", 4)


def test_a_file_is_applied_as_a_whole_and_defaults_cannot_break_a_service(server):
    service = "service: c/web\nroutes: [{name: main, to: [{subset: blue}]}]\n"
    defaults = "service: c/*\nsubsets: {blue: version=1}\n"
    wrong = f"{service}---\n{defaults}---\nservice: c/db\ncall: {{timeuot: 1s}}\n"
    for command in ("apply", "validate"):
        assert "stdin: line 8: call.timeuot" in rejected(server, 2, command, "-", stdin=wrong)
    assert policy(server, "list", "--namespace", "c") == []

    changes = apply(server, f"{service}---\n{defaults}")["changes"]
    assert len({one["revision"] for one in changes}) == 1
    assert "c/web" in rejected(server, 2, "apply", "-", stdin=defaults.replace("blue", "green"))
    assert "c/web" in rejected(server, 2, "delete", "c/*")
    assert "blue" in policy(server, "get", "c/other")["effective"]["subsets"]


def test_a_deleted_document_leaves_the_defaults_and_inherited_bytes_are_bounded(server):
    apply(server, "service: d/*\ncall: {attempts: 2}\n---\nservice: d/web\ncall: {attempts: 3}\n")
    with quorate.Client(server.client, namespace="d") as client:
        deleted = policy(server, "delete", "d/web")["changes"][0]["revision"]
        until("the deletion arrives", lambda: revision_at(client, "web") == deleted)
        assert client.policy("web").document["call"] == {"attempts": 2}
        policy(server, "delete", "d/*")
        until("the defaults go", lambda: client.policy("web") is None)

    callers = json.dumps({"allow": [f"{'x' * 230}{number}" for number in range(250)]})
    for batch in "ab":
        assert server.http("/v1/policies", "---\n".join(f"service: e/{batch}{n}\n" for n in range(300)))[0] == 200
    assert server.http("/v1/policies", f"service: e/*\ncallers: {callers}\n")[0] == 429


def test_a_dry_run_shows_the_shift_of_traffic_and_empty_routes(server):
    register(server, "shifted", "1", "2")
    current = apply(server, split("shifted", 0))["changes"][0]["revision"]
    empty = "  - {name: old, match: {path: {prefix: /old}}, to: [{subset: gone}]}\n"
    text = (
        split("shifted", 25).replace("routes:\n", "routes:\n" + empty).replace("{stable:", "{gone: version=0, stable:")
    )
    with quorate.Client(server.client, caller="web") as client:
        client.discover("shifted")
        until("the policy arrives", lambda: revision_at(client, "shifted") == current)

        def previewed():
            for _ in range(20):
                client.pick("shifted").report(quorate.Outcome.OK)
            [preview] = apply(server, text + "callers: {verified: false, deny: [web]}\n", "--dry-run")["previews"]
            return any(one["rate_before"] for one in preview["shifts"]) and preview

        preview = until("traffic is reported", previewed)
    shifts = {one["subset"]: one for one in preview["shifts"]}
    total = shifts["stable"]["rate_before"]
    assert [shifts[name]["rate_after"] / total for name in ("canary", "stable")] == pytest.approx([0.25, 0.75])
    for expected in ("route old would be empty", "not estimated", "default/web"):
        assert expected in "\n".join(preview["warnings"])
    assert policy(server, "get", "shifted")["revision"] == current

    way = policy(server, "explain", "shifted", "--path", "/new", "--file", "-", stdin=text)
    assert {one["subset"]: one["share"] for one in way["destinations"]} == {"canary": 0.25, "stable": 0.75}
    assert policy(server, "explain", "shifted", "--path", "/old/1", "--file", "-", stdin=text)["destinations"] == []


def test_every_route_responds_as_openapi_describes(server):
    reference = json.loads(server.http("/v1/openapi.json")[1])
    register(server, "described", "1", "2")
    tried = set()

    def call(method, template, query="", body=None):
        status, text = server.http(template.replace("{service}", "described") + query, body, method=method.upper())
        assert status == 200, text
        [content] = reference["paths"][template][method]["responses"]["200"]["content"].values()
        jsonschema.validate(json.loads(text), content["schema"] | {"components": reference["components"]})
        tried.add((method, template))
        return json.loads(text)

    one = "/v1/policies/{service}"
    call("post", "/v1/policies", "?if_revision=0", split("described", 10))
    call("put", one, "?dry_run=true", split("described", 20))
    call("put", one, "?by=me&why=more", split("described", 20))
    document = call("get", one)["document"]
    jsonschema.validate(document, call("get", "/v1/policy.schema.json"))
    assert call("post", "/v1/policies", "", json.dumps([document]))["changes"][0]["fields"] == []
    call("get", "/v1/policies", "?namespace=*&limit=1&contents=true")
    call("get", f"{one}/history")
    with quorate.Client(server.client, ignore_policies=True) as client:
        client.discover("described")
        assert call("get", f"{one}/status")["laggards"][0]["unsupported"]
    call("get", f"{one}/explain", "?caller=web&labels=a=b")
    call("post", f"{one}/explain", "", split("described", 30))
    call("post", f"{one}/rollback")
    call("delete", one)
    described = {(method, path) for path, item in reference["paths"].items() for method in item}
    assert tried == {(method, path) for method, path in described if "/polic" in path and method != "parameters"}

    assert server.http("/v1/policies/described/rollback", '{"to": 1}')[0] == 400
    assert server.http("/v1/policies/other", split("described", 1), method="PUT")[0] == 400
    assert server.http("/v1/policies?if_revision=1", split("described", 1))[0] == 409
    assert server.http("/v1/policies", "#" * 100_000 + "\n")[0] == 400


def test_wait_counts_all_members_and_policies_outlast_the_quorum(servers):
    first, second, third = servers.cluster("serve", 3)
    stalled = servers.spawn("stalled", QUORATE, "instances", "web", "--watch", "--endpoints", second.url)
    with quorate.Client(first.client) as client, quorate.Client(third.client, ignore_policies=True) as old:
        client.register("web", "127.0.0.1:1", version="1")
        for one in (client, old):
            one.discover("web")
        until("all subscribe", lambda: policy(first, "status", "web")["callers"]["total"] == 3)
        done = first.quorate("policy", "apply", "-", "--wait", stdin=split("web", 10))
        assert "in force at 2 of 3 callers and 1 of 1 providers" in done.stdout
        assert "ignores policies" in done.stdout and "at 127.0.0.1" in done.stdout
        assert revision_at(client, "web") == 1
        rejected(first, 8, "status", "web", "--require-all", "--timeout", "50ms")

        stalled.pause()
        assert "has revision 1" in rejected(first, 8, "apply", "-", "--timeout", "100ms", stdin=split("web", 20))
        stalled.process.send_signal(signal.SIGCONT)
        assert policy(third, "status", "web", "--wait")["callers"]["in_force"] == 2

    first.kill()
    second.kill()
    with quorate.Client(third.client) as client:
        until("the policy arrives", lambda: revision_at(client, "web") == 2)
    status = json.loads(third.http("/v1/policies/web/status")[1])
    assert sorted(status["unreachable"]) == [first.name, second.name]


def test_rights_are_checked_for_each_document(servers, tmp_path):
    server = servers.start("serve")
    apply(server, f"{split('web', 1)}---\n{split('db', 1)}")
    password = tmp_path / "password"
    password.write_text("example-password")
    for user in ("root", "alice"):
        server.quorate("user", "add", user, "--new-password-file", password)
    server.quorate("role", "add", "web")
    server.quorate("role", "grant-service", "web", "operate", "web")
    server.quorate("role", "grant-service", "web", "discover", "shared")
    server.quorate("user", "grant-role", "alice", "web")
    server.quorate("auth", "enable")
    alice = ["--user", "alice", "--password-file", password]

    for text in (f"{split('web', 2)}---\n{split('db', 2)}", "service: default/*\n"):
        assert "permission denied" in rejected(server, 1, "apply", "-", *alice, stdin=text)
    assert "permission denied" in rejected(server, 1, "diff", "-", *alice, stdin=split("db", 2))
    assert [(one["service"], one["revision"]) for one in policy(server, "list", *alice)] == [("web", 1)]
    apply(server, split("web", 2), *alice)
    assert policy(server, "get", "web", *alice)["user"] == "alice"

    with quorate.Client(server.client, user="root", password="example-password", ignore_policies=True) as other:
        for service, named in (("web", 1), ("shared", 0)):
            other.discover(service)
            status = policy(server, "status", service, *alice)
            assert (status["callers"]["unsupported"], len(status["laggards"])) == (1, named)


def test_a_standby_gets_policies_and_their_deletions(servers):
    source, standby = servers.start("serve"), servers.start("serve")
    mirror = [QUORATE, "mirror", "--from", source.client, "--to", standby.client]
    apply(source, f"{split('web', 1)}---\n{split('db', 1)}")
    run(*mirror, "--once")
    assert "standby" in rejected(standby, 1, "delete", "web")
    with quorate.Client(standby.client) as client:
        until("the policy arrives", lambda: revision_at(client, "db") == 1)
        policy(source, "delete", "db")
        apply(source, split("web", 2))
        run(*mirror, "--once")
        until("the deletion arrives", lambda: client.policy("db") is None)
    assert policy(standby, "get", "web") == policy(source, "get", "web")
    run(*mirror, "--verify")
    standby.quorate("standby", "promote", "--force", "--yes")
    assert apply(standby, split("web", 3))["changes"][0]["revision"] == 4


def test_the_status_of_a_misspelled_service_has_a_hint(servers):
    server = servers.start("serve")
    for service in ("*", "planned"):
        server.quorate("policy", "apply", "-", stdin=json.dumps({"service": service, "call": {"timeout": "1s"}}))
    with quorate.Client(server.client) as client, client.register("orders", "h:1"):
        hint = "default/ordrs has no instances, no clients and no policy of its own; did you mean 'orders'?"
        until("it has a hint", lambda: hint in server.quorate("policy", "status", "ordrs").stderr)
        for known in ("orders", "planned", "*"):
            assert "no instances" not in server.quorate("policy", "status", known).stderr
