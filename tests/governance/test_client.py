"""How an SDK client keeps its policies through restarts and denials, and what it reports."""

import json
import os

import pytest
import quorate
from servers import QUORATE, TIMEOUT, run, until

STABLE, CANARY = "192.0.2.1:80", "192.0.2.2:80"


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", "--traffic-interval", "1m")


def apply(server, service, subset="canary", *flags, **options):
    """Sends all calls to one subset and denies the caller `crawler`."""
    policy = {
        "service": service,
        "subsets": {"stable": "version=1", "canary": "version=2"},
        "routes": [{"name": "main", "to": [{"subset": subset}]}],
        "callers": {"verified": False, "deny": ["crawler"]},
    }
    server.quorate("policy", "apply", "-", *flags, stdin=json.dumps(policy), **options)


def register(client, service):
    return [client.register(service, STABLE, version="1"), client.register(service, CANARY, version="2")]


def picked(client, service):
    client.discover(service)
    addresses = set()
    for _ in range(50):
        with client.pick(service) as pick:
            addresses.add(pick.address)
    return addresses


def subscribers(server, service):
    listed = json.loads(server.http("/v1/services")[1])["services"]
    return sum(one["subscribers"] for one in listed if one["name"] == service)


def is_admitted(client, service, caller):
    try:
        client.admit(service, caller=caller).release()
    except quorate.PermissionDeniedError:
        return False
    return True


def test_the_first_pick_and_the_first_admit_obey_and_so_they_do_from_the_cache(servers, tmp_path):
    server = servers.start("serve")
    apply(server, "cached")
    with quorate.Client(server.client, request_timeout=1) as provider:
        _instances = register(provider, "cached")
        for is_up in (True, False):
            if not is_up:
                server.kill()
            with quorate.Client(server.client, cache_dir=tmp_path / "cache", request_timeout=TIMEOUT) as client:
                assert not is_admitted(client, "cached", "crawler")
                assert is_admitted(client, "cached", "web")
                assert picked(client, "cached") == {CANARY}


def test_admit_subscribes_to_no_instances(server):
    apply(server, "provided")
    with quorate.Client(server.client) as client:
        assert not is_admitted(client, "provided", "crawler")
        assert not any(count for name, count in client.metrics().items() if name.startswith("services_"))
        server.quorate("policy", "delete", "provided")
        until("the deletion arrives", lambda: client.policy("provided") is None)
        assert is_admitted(client, "provided", "crawler")


def test_with_no_server_and_no_cache_a_program_may_admit_all_until_a_server_is_back(servers):
    server = servers.start("serve")
    apply(server, "shop")
    server.kill()
    with quorate.Client(server.client, request_timeout=0.5, admit_without_policy=True) as client:
        assert is_admitted(client, "shop", "crawler")
        server.start()
        until("the deny list is in force", lambda: not is_admitted(client, "shop", "crawler"))


def test_a_variable_makes_a_program_ignore_policies(server, monkeypatch):
    apply(server, "ignored")
    monkeypatch.setenv("QUORATE_IGNORE_POLICIES", "yes")
    with quorate.Client(server.client, algorithm="weighted_round_robin") as client:
        _instances = register(client, "ignored")
        assert picked(client, "ignored") == {STABLE, CANARY}
        assert is_admitted(client, "ignored", "crawler")
        assert client.policy("ignored") is None


def test_a_restored_cluster_replaces_a_later_policy(servers, tmp_path):
    server = servers.start("serve")
    apply(server, "shop", "stable")
    server.quorate("snapshot", "save", tmp_path / "snapshot.db")
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        _instances = register(client, "shop")
        apply(server, "shop", "canary", "--wait")
        until("the canary is picked", lambda: picked(client, "shop") == {CANARY})
        server.kill()
        server.data.rename(tmp_path / "lost")
        run(QUORATE, "snapshot", "restore", tmp_path / "snapshot.db", "--data-dir", server.data)
        server.start()
        until("the restored policy is in force", lambda: picked(client, "shop") == {STABLE})


def test_a_provider_that_may_not_read_its_policy_admits_nothing(servers):
    server = servers.start("serve", "--bcrypt-cost", "4")
    apply(server, "shop")
    for line in ("user add root:root", "user grant-role root root", "user add app:app", "role add app"):
        server.etcdctl(*line.split())
    server.etcdctl("user", "grant-role", "app", "app")
    server.etcdctl("auth", "enable")
    with quorate.Client(server.client, user="app", password="app", request_timeout=TIMEOUT) as client:
        with pytest.raises(quorate.UnavailableError, match="cannot get the policy of service shop"):
            client.admit("shop", caller="crawler")
        root = os.environ | {"QUORATE_USER": "root", "QUORATE_PASSWORD": "root"}
        server.quorate("role", "grant-service", "app", "register", "shop", env=root)
        until("the policy arrives", lambda: client.policy("shop"))
        assert not is_admitted(client, "shop", "crawler")


def test_the_backup_cluster_provides_the_policy_while_the_primary_is_down(server, servers):
    apply(server, "backed")
    with quorate.Client(server.client) as provider:
        _instances = register(provider, "backed")
        with quorate.Client(servers.address(), backup_endpoints=server.client, request_timeout=TIMEOUT) as client:
            assert not is_admitted(client, "backed", "crawler")
            assert picked(client, "backed") == {CANARY}


def test_both_clusters_receive_the_reports(server, servers):
    backup = servers.start("serve", "--traffic-interval", "100ms")
    with quorate.Client(server.client, backup_endpoints=backup.client, request_timeout=TIMEOUT) as client:
        _instances = register(client, "both")
        until("the backup has the instances", lambda: CANARY in backup.http("/v1/services/both")[1])
        until("the backup has a subscriber", lambda: picked(client, "both") and subscribers(backup, "both"))

    def has_calls(one):
        lines = one.http("/metrics")[1].splitlines()
        return any('service_name="both"' in line and 'outcome="ok"' in line for line in lines)

    until("both clusters count the calls", lambda: has_calls(server) and has_calls(backup))


def test_a_short_lived_program_reports_at_close_under_the_name_of_its_first_registration(server):
    apply(server, "reported")
    with quorate.Client(server.client) as client:
        _own = client.register("web", "192.0.2.3:80")
        _instances = register(client, "reported")
        assert picked(client, "reported") == {CANARY}

    labels = ('service_name="reported"', 'caller="default/web"', 'subset="canary"', 'outcome="ok"')

    def calls():
        lines = server.http("/metrics")[1].splitlines()
        return [float(line.split()[-1]) for line in lines if all(label in line for label in labels)]

    until("the report is counted", lambda: calls() == [50])


def test_a_new_caller_list_must_say_whom_it_trusts(server):
    def refusal(service, callers):
        document = json.dumps({"service": service, "callers": callers})
        done = server.quorate("policy", "apply", "-", stdin=document, check=False)
        return done.stderr if done.returncode else None

    for callers in {"allow": ["web"]}, {"deny": ["bot"], "mode": "audit"}:
        assert "'verified: true'" in refusal("lists/shop", callers)
        assert "'verified: false'" in refusal("lists/*", callers)
    assert not refusal("lists/shop", {"allow": ["*"]})
    assert not refusal("lists/*", {"verified": True})
    assert not refusal("lists/shop", {"allow": ["web"]})
    assert "lists/shop" in refusal("lists/*", {"mode": "enforce"})
