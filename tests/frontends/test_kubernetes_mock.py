"""`quorate sync kubernetes` against a mock API server. tests/interop/test_kubernetes_sync.py uses a real one."""

import base64
import itertools
import json
import signal
import time

import listed
import pytest
from kubernetes_mock import MockApi, pki
from kubernetes_support import Sync, endpoint, endpoint_slice, expect, instances, kubeconfig, pod
from servers import QUORATE, run, until

__all__ = ["pki"]

SLICES = "endpointslices"


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def api(servers, pki):
    api = MockApi(pki)
    servers.callback(api.close)
    return api


@pytest.fixture
def config(tmp_path, api, pki):
    (tmp_path / "token").write_text("first\n")
    cluster = {"server": api.url, "certificate-authority": str(pki / "ca.crt")}
    return kubeconfig(tmp_path / "config", cluster, {"tokenFile": "token"})


@pytest.fixture
def name(tmp_path):
    """The test's own cluster and namespace."""
    return tmp_path.name.replace("_", "-")


@pytest.fixture
def sync(servers, server, config, name):
    """Starts a copy. With the long default TTL, it stays the leader on a loaded machine."""

    def start(*flags, ttl=100, server=server, config=config):
        return Sync(servers, server, config, "--cluster", name, "--namespace", name, "--ttl", ttl, *flags)

    return start


def test_ports_conditions_zones_and_labels(server, api, sync, name):
    ports = {"http": 8080, "metrics": 9090, "all": None}
    api.put(
        pod(name, "a", {"app.kubernetes.io/version": "v1", "version": "no", "lane": "blue", "other": "no"}),
        pod(name, "b", {"version": "v2"}),
        endpoint_slice(name, "web-1", endpoint(1, "a", "z1"), endpoint(2, "b", ready=False), ports=ports),
        endpoint_slice(name, "web-2", endpoint(1, ready=False), endpoint(3, ready=True, terminating=True), ports=ports),
        endpoint_slice(name, "web-3", endpoint("2001:db8::1"), ports=ports, family="IPv6"),
        endpoint_slice(name, "rpc", endpoint(4), ports={"grpc": 1, "http": 2}, labels={"quorate/port": "grpc"}),
        endpoint_slice(name, "six", endpoint("2001:db8::2"), family="IPv6"),
        endpoint_slice(name, "empty"),
        endpoint_slice("other", "web", endpoint(9)),
    )
    sync("--copy-label", "lane").until_synced()
    web = expect(server, name, "web", 1, 2, 3)
    assert {address: (one["status"], one["zone"], one["version"]) for address, one in web.items()} == {
        "192.0.2.1:8080": ("up", "z1", "v1"),
        "192.0.2.2:8080": ("starting", "", "v2"),
        "192.0.2.3:8080": ("draining", "", ""),
    }
    assert web["192.0.2.1:8080"]["id"] == f"192.0.2.1:8080@{name}"
    assert web["192.0.2.1:8080"]["metadata"] == {"kubernetes.cluster": name, "kubernetes.pod": "a", "lane": "blue"}
    assert "192.0.2.1:9090" in expect(server, name, "web.metrics", 1, 2, 3)
    assert [*expect(server, name, "rpc", 4), *expect(server, name, "rpc.http", 4)] == ["192.0.2.4:1", "192.0.2.4:2"]
    until("the IPv6 instance appears", lambda: "[2001:db8::2]:80" in instances(server, name, "six"))
    assert instances(server, name, "web.all") == instances(server, "other", "web") == {}

    api.put(pod(name, "b", {"version": "v3"}))
    until("the version changes", lambda: instances(server, name, "web")["192.0.2.2:8080"]["version"] == "v3")
    api.delete(endpoint_slice(name, "web-2"))
    api.put(endpoint_slice(name, "rpc", endpoint(5, "no-such-pod")))
    expect(server, name, "web", 1, 2)
    expect(server, name, "rpc", 5)
    expect(server, name, "rpc.http")


def test_all_namespaces_and_then_fewer(servers, server, api, config, name):
    for namespace in ("one", "two", "three"):
        api.put(endpoint_slice(namespace, "web-4", endpoint(1)))
    api.put(endpoint_slice("one", "web-6", endpoint("2001:db8::1"), family="IPv6"))
    everything = Sync(servers, server, config, "--cluster", name, "-A", "--prefer-ipv6").until_synced()
    until("the IPv6 instance appears", lambda: list(instances(server, "one", "web")) == ["[2001:db8::1]:80"])
    expect(server, "three", "web", 1)
    everything.program.stop()
    Sync(servers, server, config, "--cluster", name, "-n", "one, two").until_synced()
    for namespace, numbers in (("one", [1]), ("two", [1]), ("three", [])):
        expect(server, namespace, "web", *numbers)


def test_a_successor_removes_only_its_clusters_instances_after_a_whole_list(server, api, sync, name):
    for number, mark in ((8, []), (9, ["--metadata", "kubernetes.cluster=west"])):
        server.quorate("persistent", "add", "web", f"192.0.2.{number}:80", *mark, "--namespace", name)
    api.put(*(endpoint_slice(name, f"web-{number}", endpoint(number)) for number in range(1, 6)))
    first = sync(ttl=2).until_synced()
    before = expect(server, name, "web", 1, 2, 3, 4, 5, 8, 9)
    second = sync()
    second.until_logged("waiting to lead")
    assert second.http("/readyz")[0] == 200

    first.program.kill()
    api.fault = lambda kind, query: (410, {"message": "expired"}) if query.get("continue") == "4" else None
    api.delete(endpoint_slice(name, "web-1"))
    api.put(endpoint_slice(name, "web-6", endpoint(6)))
    until("the last page fails repeatedly", lambda: api.count(SLICES, **{"continue": "4"}) >= 3)
    api.fault = lambda kind, query: (200, {"metadata": {}, "items": []}) if kind == SLICES else None
    second.until_logged("unexpected response")
    assert (second.http("/readyz")[0], second.metric("changes_total")) == (503, 0)
    assert instances(server, name, "web") == before

    api.fault = lambda kind, query: None
    assert second.until_synced().metric("changes_total") == 2
    assert expect(server, name, "web", 2, 3, 4, 5, 6, 8, 9)["192.0.2.2:80"] == before["192.0.2.2:80"]

    remove = ["sync", "kubernetes", "--cluster", name, "--remove"]
    refused = server.quorate(*remove, "--ttl", "1", check=False)
    assert (refused.returncode, "stop all its copies" in refused.stderr) == (8, True)
    assert second.program.stop() == 0
    assert server.quorate(*remove).stdout == "5 removed\n"
    expect(server, name, "web", 8, 9)


def test_watches_survive_outages_rotated_tokens_and_expired_versions(server, api, sync, name, tmp_path):
    api.put(endpoint_slice(name, "web", endpoint(1)))
    running = sync("--no-pods", "--selector", "tier in (a, b)").until_synced()
    api.put(endpoint_slice(name, "web", endpoint(2, "unknown")))
    expect(server, name, "web", 2)

    api.emit(SLICES, "BOOKMARK", {"metadata": {}})
    until("a watch starts at the bookmark", lambda: api.disconnect() or api.count(SLICES, resourceVersion="3"))
    assert running.metric("lists_total") == 1

    api.fault, api.token = lambda kind, query: (503, {"message": "starting"}), "second"
    api.disconnect()
    api.put(endpoint_slice(name, "web", endpoint(3)))
    running.until_logged("401 Unauthorized")
    (tmp_path / "token").write_text("second")
    running.until_logged("503 Service Unavailable: starting")
    expect(server, name, "web", 2)
    api.fault = lambda kind, query: None
    expect(server, name, "web", 3)
    assert running.until_synced().metric("lists_total") == 2

    with api.changed:
        api.disconnect()
        api.delete(endpoint_slice(name, "web"))
        api.oldest = len(api.events)
    expect(server, name, "web")
    assert running.metric("lists_total") == 3
    selected = api.count(SLICES, labelSelector="kubernetes.io/service-name,tier in (a, b)")
    assert selected + api.count(SLICES, limit="1") == len(api.requests)
    assert "second" not in running.program.output()


def test_a_leader_that_cannot_read_kubernetes_makes_way(server, api, sync, name, pki, tmp_path):
    api.put(endpoint_slice(name, "web", endpoint(1)))
    cluster = {"server": api.url, "certificate-authority": str(pki / "stranger.crt")}
    cut_off = sync(ttl=1, config=kubeconfig(tmp_path / "stranger", cluster, {"token": "first"}))
    cut_off.until_logged("cannot reach the API server")
    assert api.requests == []
    sync("--into", f"{name}.into", "--resync-interval", "0.2").until_synced()
    (found,) = expect(server, f"{name}.into", "web", 1).values()

    server.quorate("persistent", "remove", "web", found["id"], "--namespace", f"{name}.into")
    until("a resync restores it", lambda: found["id"] in server.quorate("persistent").stdout)


def test_a_lost_quorum_freezes_the_instances_until_it_returns(servers, api, sync, name):
    own, other = servers.cluster("serve", 2)
    api.put(endpoint_slice(name, "web", endpoint(1), endpoint(2)))
    running = sync("--request-timeout", "1", ttl=2, server=own).until_synced()
    before = expect(own, name, "web", 1, 2)
    other.pause()
    api.put(endpoint_slice(name, "web", endpoint(2), endpoint(3)))
    running.until_logged("the election: ")
    assert instances(own, name, "web").keys() == before.keys()
    assert running.http("/livez")[0] == 200
    other.process.send_signal(signal.SIGCONT)
    expect(own, name, "web", 2, 3)
    running.until_synced()


def test_many_changes_leave_the_audit_log_to_operators_and_respect_the_limit(servers, api, sync, name):
    server = servers.start("serve", "--max-persistent-instances", 1005)
    server.quorate("persistent", "add", "db", "192.0.2.9:80")
    endpoints = [endpoint(f"2001:db8::{number}") for number in range(1010)]
    api.put(endpoint_slice(name, "web", *endpoints, family="IPv6"))
    running = sync(server=server).until_synced()
    running.until_logged("persistent instance limit reached")
    assert (running.metric("instances"), running.metric("rejected_changes_total") >= 6) == (1004, True)
    audit = json.loads(server.quorate("audit", "--output", "json").stdout)
    assert len(audit) == 1000
    assert sum("192.0.2.9:80" in record["action"] for record in audit) == 1


@pytest.mark.parametrize("login", ["certificate", "plugin"])
def test_kubeconfigs_as_tools_write_them(server, api, sync, name, pki, tmp_path, login):
    def data(file):
        return base64.b64encode((pki / file).read_bytes()).decode()

    (tmp_path / "plugin").write_text('#!/bin/sh\necho "{\\"status\\": {\\"token\\": \\"$A$1\\"}}"\n')
    (tmp_path / "plugin").chmod(0o755)
    user = {
        "certificate": f"client-certificate-data: {data('client.crt')}\n    client-key-data: {data('client.key')}",
        "plugin": "exec:\n      command: ./plugin\n      args: [st]\n      env:\n      - name: A\n        value: fir",
    }[login]
    contexts = "contexts:\n- context:\n    cluster: c\n    user: u\n  name: here\ncurrent-context: absent\n"
    clusters = f"clusters:\n- cluster:\n    certificate-authority-data: {data('ca.crt')}\n    server: {api.url}/\n"
    (tmp_path / "one").write_text(f"\ufeff{contexts}{clusters}  name: c\n", newline="\r\n")
    (tmp_path / "two").write_text(f"preferences: {{}}\nusers:\n- name: u\n  user:\n    {user}\n")
    api.put(endpoint_slice(name, "web", endpoint(1)))
    sync("--context", "here", config=f"{tmp_path}/one:{tmp_path}/missing:{tmp_path}/two").until_synced()
    expect(server, name, "web", 1)


@pytest.mark.parametrize(
    ("flags", "user", "error"),
    [
        (["--namespace", "a,B"], {}, 'invalid Kubernetes namespace "B"'),
        (["--namespace", "a", "--all-namespaces"], {}, "use one"),
        (["--namespace", "a,b", "--into", "c"], {}, "would merge"),
        (["--namespace", "a", "--remove"], {}, "covers all namespaces"),
        (["--context", "absent"], {}, 'no context named "absent"'),
        (["--selector", "("], {"token": "first"}, "unable to parse"),
        ([], {"auth-provider": {"name": "gcp"}}, "use an exec plugin"),
        ([], {"exec": {"command": "login", "interactiveMode": "Always"}}, "run the sync in a terminal"),
        ([], {"client-certificate-data": "c2VjcmV0"}, "the client certificate has no certificate"),
    ],
)
def test_settings_that_cannot_work_are_rejected(server, api, tmp_path, name, flags, user, error):
    api.fault = lambda kind, query: (400, {"message": "unable to parse requirement"})
    config = kubeconfig(tmp_path / "config", {"server": api.url, "insecure-skip-tls-verify": True}, user)
    command = ["sync", "kubernetes", "--cluster", name, "--kubeconfig", config, "--endpoints", server.url]
    result = run(QUORATE, *command, *flags, check=False)
    assert (result.returncode, error in result.stderr) == (2, True), result.stderr


def test_a_mistyped_namespace_removes_nothing(servers, server, api, config, sync, name):
    api.put(endpoint_slice(name, "web", endpoint(1)))
    sync().until_synced().program.stop()
    typo = Sync(servers, server, config, "--cluster", name, "--namespace", "shpo")
    typo.until_logged("caught up")
    assert "nothing is removed" in typo.program.output() and "namespace shpo has no" in typo.program.output()
    expect(server, name, "web", 1)
    typo.program.stop()
    api.put(endpoint_slice("shpo", "web", endpoint(2)))
    Sync(servers, server, config, "--cluster", name, "--namespace", "shpo").until_logged("instances: 1, removed: 1")


def test_a_token_file_from_windows(api, sync, tmp_path):
    (tmp_path / "token").write_bytes(b"\xef\xbb\xbffirst\r\n")
    running = sync()
    until("a request ends", lambda: running.metric("synced") or running.metric("errors_total"))
    assert "401 Unauthorized" not in running.program.output()


def test_missing_rights_are_named(servers, config, sync, name):
    server = servers.start("serve", "--bcrypt-cost", 4)
    as_root = listed.enable_auth(server, "sync")
    login = ["--user", "sync", "--password-file", server.log.with_suffix(".password")]
    denied = server.quorate("sync", "kubernetes", "--cluster", name, "--kubeconfig", config, *login, check=False)
    assert "'readwrite' on the key prefix /_quorate/sync/" in denied.stderr
    as_root("role", "grant-permission", "sync", "readwrite", "/_quorate/sync/", "--prefix")
    sync(*login, server=server).until_logged("needs the right 'operate'")


def test_a_ports_protocol_becomes_metadata(server, api, sync, name):
    cases = {
        "rpc": ("kubernetes.io/h2c", "http2"),
        "api": ("GRPC", "grpc"),
        "grpc": (None, "grpc"),
        "grpc-web": (None, None),
        "http2": ("https", "https"),
    }
    found = endpoint_slice(name, "web", endpoint(1), endpoint(2, "own"))
    found["ports"] = [{"name": port, "port": 80, "appProtocol": declared} for port, (declared, _) in cases.items()]
    api.put(pod(name, "own", {"protocol": "label"}), found)
    sync("--copy-label", "protocol").until_synced()
    for port, (_, expected) in cases.items():
        web = expect(server, name, f"web.{port}", 1, 2)
        assert [web[f"192.0.2.{number}:80"]["metadata"].get("protocol") for number in (1, 2)] == [expected, "label"]


def test_a_throttled_page_is_requested_again_after_the_wait(server, api, sync, name):
    api.put(*(endpoint_slice(name, f"web-{number}", endpoint(number)) for number in range(1, 8)))
    numbers, times = itertools.count(), []

    def throttle(kind, query):
        times.append(time.monotonic())
        number = next(numbers)
        return (429, {"message": "slow down"}, {"Retry-After": int(number == 1)}) if number % 2 else None

    api.fault = throttle
    sync("--no-pods").until_synced()
    expect(server, name, "web", *range(1, 8))
    assert api.count(SLICES, **{"continue": None, "watch": None}) == 1
    assert times[2] - times[1] >= 1


def test_a_list_that_expires_is_repeated_with_larger_pages(server, api, sync, name):
    api.put(*(endpoint_slice(name, f"web-{number}", endpoint(number)) for number in range(1, 4)))
    api.fault = lambda kind, query: (410, {}) if "continue" in query and int(query["limit"]) < 1000 else None
    sync("--no-pods").until_synced()
    expect(server, name, "web", 1, 2, 3)


@pytest.mark.parametrize("outage", [False, True], ids=["behind", "overtaken"])
def test_a_restored_cluster_is_listed_again(server, api, sync, name, outage):
    api.put(*(endpoint_slice(name, f"web-{number}", endpoint(number)) for number in range(1, 4)))
    running = sync("--no-pods").until_synced()
    until("it watches", lambda: api.count(SLICES, watch="true"))
    if outage:
        api.fault = lambda kind, query: (503, {"message": "restoring"})
    api.restore(1)
    if outage:
        running.until_logged("restoring")
        api.put(*[endpoint_slice(name, "web-1", endpoint(1))] * 5)
        api.fault = lambda kind, query: None
    expect(server, name, "web", 1)
    api.put(endpoint_slice(name, "web-4", endpoint(4)))
    expect(server, name, "web", 1, 4)


def test_a_restored_cluster_that_has_passed_the_old_version_is_found_by_the_next_list(server, api, sync, name):
    api.put(*(endpoint_slice(name, f"web-{number}", endpoint(number)) for number in range(1, 4)))
    sync("--no-pods", "--relist-interval", "0.001").until_synced()
    until("it watches", lambda: api.count(SLICES, watch="true"))
    with api.changed:
        api.restore(1)
        api.put(*[endpoint_slice(name, "web-1", endpoint(1))] * 5)
    expect(server, name, "web", 1)


def test_a_token_file_has_a_size_limit(sync, config, tmp_path):
    (tmp_path / "token").write_text("x" * (2 << 20))
    sync().until_logged("cannot read the token")
