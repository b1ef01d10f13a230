"""`quorate bridge`, with another server's APIs as the old registry. tests/interop has the real ones."""

import gzip
import json
import time

import pytest
from bridge_support import Bridge, instances, stand_in, unmarked
from migration_support import PASSWORD, Eureka, Nacos, cluster, described, secure
from servers import fetch, until

#: A stalled machine must not change the leader.
FLAGS = ("--ttl", "60")


@pytest.fixture(scope="module")
def new(module_servers):
    return cluster(module_servers, 1)[0]


def test_nacos(servers, new):
    [old] = cluster(servers, 1)
    secure(old, app=("discover,register,write-config", "*"))
    theirs, ours = Nacos(old.nacos, "app"), Nacos(new.nacos)
    credentials = servers.directory / "credentials"
    credentials.write_text(f"app:{PASSWORD}\n")
    flags = ["--group", "DEFAULT_GROUP,G1", "--registry-credentials", credentials]
    bridge = Bridge(servers, new, "nacos", f"http://{servers.address()},http://{old.nacos}", *flags)
    fields = {"groupName": "G1", "clusterName": "east", "weight": 2.5}
    fields["metadata"] = "version=2,preserved.heart.beat.timeout=3600000"
    theirs.instance("POST", "web", 1, **fields)
    theirs.instance("POST", "tool-1", 9)
    ours.instance("POST", "web", 2, **fields)
    ours.instance("POST", "web", 3, groupName="G2")
    theirs.publish("web.yaml", "limit: 1", "G1")
    theirs.publish("broken.json", "{")
    ours.publish("imported", "same")
    theirs.publish("imported", "same")
    first = bridge.start(*FLAGS, "--exclude", "tool-*")
    status = bridge.expect(only_in_old=1)
    assert (status["safe"], status["copies_in_quorate"], status["copies_in_old"]) == (False, 1, 1)
    assert "Registered only in Nacos (1):\n  G1@@web  127.0.0.1:1" in bridge.command("status").stdout

    # A client gets the same from both sides, and a copy is what the API itself makes of that registration.
    def view(api):
        hosts = api.hosts("G1@@web").items()
        return {port: host | {"metadata": unmarked(host["metadata"])} for port, host in hosts}

    assert view(theirs) == view(ours) and set(view(ours)) == {1, 2}
    listed = instances(new, "G1@@web")
    copy, own = listed["127.0.0.1:1#east@bridge:nacos"], listed["127.0.0.1:2#east"]
    assert all(copy[field] == own[field] for field in ("weight", "zone", "version", "status"))
    assert not theirs.hosts("G2@@web") and not ours.hosts("tool-1")

    # Configurations follow Nacos until they are edited in Quorate.
    assert (ours.content("web.yaml", "G1"), ours.content("broken.json")) == ("limit: 1", "{")
    ours.publish("web.yaml", "limit: 2", "G1")
    theirs.publish("imported", "changed")
    theirs.text("DELETE", "v1/cs/configs", dataId="broken.json", group="DEFAULT_GROUP")
    bridge.expect(only_in_old=1, config_edited=1, config_deleted=1)
    until("the change is copied", lambda: ours.content("imported") == "changed")
    theirs.publish("web.yaml", "limit: 3", "G1")
    bridge.expect(only_in_old=1, config_conflict=1, config_deleted=1)
    assert (ours.content("web.yaml", "G1"), ours.content("broken.json")) == ("limit: 2", "{")
    theirs.publish("web.yaml", "limit: 2", "G1")

    # Another process takes over, and writes nothing.
    bridge.start(*FLAGS, "--exclude", "tool-*")
    until("two processes run", lambda: bridge.status()["processes"] == 2)
    assert bridge.remove("--wait", "0.2").returncode == 8
    for kind, namespace in ("eureka", "default"), ("nacos", "other"):
        for command in "run", "remove":
            other = "bridge", command, kind, f"http://{old.nacos}", "--name", "nacos", "--namespace", namespace
            assert "belongs to another bridge" in new.quorate(*other, check=False).stderr
    assert first.stop() == 0
    assert bridge.expect(only_in_old=1, config_deleted=1)["processes"] == 1
    assert instances(new, "G1@@web") == listed

    # The program moves, and keeps its address. Neither registration is touched while it has both.
    ours.instance("POST", "web", 1, **fields)
    assert bridge.expect(in_both=1, config_deleted=1)["copies_in_quorate"] == 0
    assert set(instances(new, "G1@@web")) == {"127.0.0.1:1#east", "127.0.0.1:2#east"}
    assert "quorate.origin" not in theirs.hosts("G1@@web")[1]["metadata"]
    theirs.instance("DELETE", "web", 1, groupName="G1", clusterName="east")
    until("it is copied back", lambda: bridge.status()["copies_in_old"] == 2)
    assert bridge.expect(config_deleted=1)["safe"]

    bridge.stop()
    assert set(theirs.hosts("G1@@web")) == {1, 2}
    assert bridge.remove().stdout == "removed 0 copies from Quorate, and 2 from Nacos\n"
    assert not theirs.hosts("G1@@web") and set(ours.hosts("G1@@web")) == {1, 2}
    assert "bridge" not in new.quorate("get", "/_quorate/", "--prefix", check=False).stdout
    assert all(PASSWORD not in process.output() for process in bridge.processes)


def test_eureka_and_outages(servers, new):
    [old] = cluster(servers, 1)
    theirs, ours = Eureka(old.eureka), Eureka(new.eureka, prefix="e/eureka")
    bridge = Bridge(servers, new, "eureka", f"http://{old.eureka}", namespace="e")
    fields = {"metadata": {"zone": "a", "weight": "3"}, "homePageUrl": "http://home/", "vipAddress": "Web"}
    assert theirs.register("web", 1, **fields) == ours.register("web", 2, **fields) == 204
    assert theirs.register("web", 3, status="STARTING", metadata={"zone": "a"}) == 204
    assert theirs.register("web", 4, metadata={"quorate.origin": "bridge:other"}) == 204
    metrics = servers.address()
    process = bridge.start(*FLAGS, "--metrics-listen", metrics)
    bridge.expect(only_in_old=2)
    samples = {"active 1", "safe 0", 'copies{side="quorate"} 2', 'copies{side="old"} 1'}
    samples |= {'findings{kind="only_in_old"} 2', 'findings{kind="problem"} 0'}
    assert samples <= set(fetch(f"http://{metrics}/metrics")[1].replace("quorate_bridge_", "").splitlines())

    def shown(api, port):
        one = api.instances()["WEB", port]
        kept = ("hostName", "ipAddr", "securePort", "vipAddress", "homePageUrl", "status", "dataCenterInfo")
        return {field: one[field] for field in kept} | {"zone": one["metadata"]["zone"]}

    assert shown(ours, 1) == shown(ours, 2) == shown(theirs, 1) == shown(theirs, 2)
    assert ours.statuses("web") == {1: "UP", 2: "UP", 3: "STARTING"}
    assert instances(new, "web", "e")["host:web:1@bridge:eureka-e"]["weight"] == 300
    for status in ("OUT_OF_SERVICE", "UP"):
        assert ours.http("PUT", f"apps/WEB/host:web:2/status?value={status}")[0] == 200
        until(f"the copy is {status}", lambda status=status: theirs.statuses("web")[2] == status)

    # The old registry stops, and comes back empty.
    before = instances(new, "web", "e")
    old.kill()
    bridge.await_problem("cannot reach Eureka")
    assert bridge.remove("--wait", "0.1").returncode == 8
    old.env = {"QUORATE_REGISTRY_WARM_UP": "0s"}
    old.start().wait()
    until("the copy is back", lambda: theirs.statuses("web") == {2: "UP"}, ignoring=AssertionError)
    bridge.await_problem("may have restarted")
    assert instances(new, "web", "e") == before

    # A process that starts meanwhile removes nothing either.
    assert process.stop() == 0
    bridge.start(*FLAGS)
    bridge.await_problem("may have restarted")
    assert set(instances(new, "web", "e")) == set(before)

    # The old registry is gone for good.
    bridge.stop()
    old.kill()
    assert (bridge.remove().returncode, len(instances(new, "web", "e"))) == (7, 3)
    assert json.loads(bridge.command("remove", "eureka", "--output", "json").stdout)["removed_from_quorate"] == 2
    assert list(instances(new, "web", "e")) == ["host:web:2"]


def test_a_starting_eureka_is_passed_over(servers, new):
    apps, status = {"applications": {"application": {"name": "MY APP", "instance": described("my app", 1)}}}, 403

    def respond(request):
        assert request.headers["Accept-Encoding"] == "gzip"
        return status, gzip.compress(json.dumps(apps).encode()), {"Content-Encoding": "gzip"}

    urls = stand_in(servers, lambda _: (403, b"", {})), stand_in(servers, respond)
    bridge = Bridge(servers, new, "eureka", ",".join(urls), namespace="starting")
    bridge.start(*FLAGS, "--warm-up", "0")
    bridge.await_problem("has started empty")
    status = 200
    bridge.expect(only_in_old=1)
    assert Eureka(new.eureka, prefix="starting/eureka").statuses("my app") == {1: "UP"}


def test_nacos_3_without_a_login_and_with_rejections(servers, new):
    writes, ours = [], Nacos(new.nacos)

    def respond(request):
        route = request.path.partition("?")[0].removeprefix("/nacos/")
        if route in ("v1/ns/service/list", "v1/ns/instance/list"):
            return 200, {"count": 1, "doms": [], "hosts": []}, {}
        if request.command == "POST":
            writes.append(request.path)
            return 400, {"timestamp": time.time(), "message": "no room"}, {}
        return 410 if route.startswith("v1") else 403, b"", {}

    ours.instance("POST", "web", 1, namespaceId="three", clusterName="dc_1")
    bridge = Bridge(servers, new, "nacos", stand_in(servers, respond), "--group", "DEFAULT_GROUP", namespace="three")
    bridge.start(*FLAGS, "--no-config")
    for text in "400 Bad Request: no room", "list of services is incomplete", "compatibility.admin.enabled":
        bridge.await_problem(text)
    assert "clusterName=dc-1&" in writes[0]


def test_consul_is_read_when_it_changes_and_is_not_safe_while_it_hides(servers, new):
    entry = {"Node": {"Node": "n", "Address": "127.0.0.1"}, "Service": {"ID": "a", "Service": "web", "Port": 1}}
    services, stale, fresh = "/v1/catalog/services", "/v1/health/service/web?stale=", "/v1/health/service/web"
    filtered, paths = {"X-Consul-Results-Filtered-By-ACLs": "true"}, []
    responses = {services: ({"consul": [], "web": []}, {"X-Consul-Index": 1}), fresh: ([entry], {})}
    responses[stale] = [], {"X-Consul-LastContact": 60_000}

    def respond(request):
        paths.append(request.path)
        return 200, *responses.get(request.path, ([], {}))

    bridge = Bridge(servers, new, "consul", stand_in(servers, respond), namespace="acl")
    bridge.start(*FLAGS, "--warm-up", "0")
    bridge.expect(only_in_old=1)
    until("two rounds read no service", lambda: stale in paths and stale not in paths[-9:])

    responses |= {services: ({"consul": []}, filtered), stale: ([], filtered)}
    assert not bridge.expect(problem=2)["safe"] and instances(new, "web", "acl")
    # Now it is gone, and others are hidden.
    responses[stale] = [], {}
    assert not bridge.expect(problem=1)["safe"] and not instances(new, "web", "acl")
    responses[services] = {"consul": []}, {}
    assert bridge.expect()["safe"]


def test_a_first_reading_that_lacks_the_only_program_may_follow_a_restart(servers, new):
    theirs = Eureka(new.eureka, prefix="old/eureka")
    bridge = Bridge(servers, new, "eureka", f"http://{new.eureka}/old/eureka", namespace="first")
    assert theirs.register("web", 1) == 204
    bridge.start(*FLAGS)
    bridge.expect(only_in_old=1)
    bridge.stop()
    assert theirs.http("DELETE", "apps/WEB/host:web:1")[0] == 200
    bridge.start(*FLAGS)
    bridge.await_problem("may have restarted")
    assert instances(new, "web", "first")


def test_a_process_does_not_stand_by_for_its_own_last_term(servers, new):
    [ours] = cluster(servers, 1)
    bridge = Bridge(servers, ours, "eureka", f"http://{new.eureka}/own/eureka")
    bridge.arguments[-1] = 1  # The request timeout.
    process = bridge.start("--ttl", "3", "--warm-up", "0")
    bridge.expect()
    ours.kill()
    until("its term has ended", lambda: "campaigning again" in process.output())
    time.sleep(2)  # Its resignation times out without a message.
    terms = process.output().count("leading the bridge")
    ours.start().wait()
    until("it leads again", lambda: process.output().count("leading the bridge") > terms)
    assert "another process leads" not in process.output()


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["eureka", "http://me:hunter2@127.0.0.1:1"], "use --registry-credentials"),
        (["consul", "127.0.0.1:1"], "invalid URL of Consul"),
        (["consul", "http://127.0.0.1:1", "--group", "G"], "only Nacos has groups"),
        (["consul", "http://127.0.0.1:1", "--name", "a/b"], "invalid bridge name"),
        (["consul", "http://127.0.0.1:1", "--keep", "2h"], "from 3s to 1h"),
        (["nacos", "http://127.0.0.1:1", "--registry-credentials", "-"], "must have USER:PASSWORD"),
    ],
)
def test_bad_input(new, arguments, error):
    done = new.quorate("bridge", "run", *arguments, stdin="hunter2", check=False)
    assert done.returncode == 2 and error in done.stderr and "hunter2" not in done.stderr
