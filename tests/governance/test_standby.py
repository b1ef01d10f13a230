"""What a standby and a snapshot have of the catalog, and what `--verify` and `policy status` say about it."""

import concurrent.futures
import json
import signal
import threading

import quorate
from canary import FAST, Service, apply, cli, shown
from servers import QUORATE, TIMEOUT, run, until

GATEWAY = "{{gateway: {name}, hosts: [{{names: [shop.example.com], routes: [{{prefix: /, service: {service}}}]}}]}}"


def command(source, destination, *flags):
    return [QUORATE, "mirror", "--from", source.url, "--to", destination.url, "--request-timeout", TIMEOUT, *flags]


def mirror(source, destination, *flags, **options):
    return run(*command(source, destination, *flags), **options)


def differences(source, destination):
    report = json.loads(mirror(source, destination, "--verify", "--output", "json", check=False).stdout)
    return {(one["kind"], one["name"], one["difference"]) for one in report["differences"]}


def gateway(server, name, service="shop"):
    cli(server, "gateway", "apply", "-", stdin=GATEWAY.format(name=name, service=service))


def timeout_policy(service, seconds):
    return {"service": service, "call": {"timeout": f"{seconds}s"}}


def test_a_standby_and_a_snapshot_have_every_mirrored_kind(servers):
    primary, standby, empty = (servers.start("serve", *FAST) for _ in range(3))
    gateway(primary, "edge")
    cli(primary, "override", "out", "--host", "192.0.2.1")
    cli(primary, "persistent", "add", "db", "192.0.2.2:5432", "--id", "i")
    cli(primary, "alerts", "silence", "shop", "--for", "1h")
    cli(primary, "quota", "set", "namespace", "shop", "--instances", "10")
    cli(primary, "config", "publish", "-", "--name", "a.yaml", stdin="n: 1")
    apply(primary, timeout_policy("old", 1))
    cli(primary, "policy", "delete", "old")
    with Service([primary], "shop") as service:
        apply(primary, service.document(hold="1h"))
        service.rollout("start")
        missing = differences(primary, empty)
        named = {("gateway", "default/edge"), ("policy", "default/shop"), ("rollout", "default/shop")}
        assert {(*one, "missing") for one in named} < missing
        others = {"override", "instance", "silence", "quota", "policy_deletion", "policy_history", "policy_clock"}
        others |= {"config", "config_version"}
        assert {one[0] for one in missing} == others | {kind for kind, _ in named}

        mirror(primary, standby, "--once")
        assert differences(primary, standby) == set()
        restored = servers.member("serve")
        cli(primary, "snapshot", "save", snapshot := servers.directory / "backup.db")
        run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", restored.data, "--bump-revision", "0")
        assert differences(primary, restored.start().wait()) == set()

    cli(standby, "standby", "promote", "--yes")
    for listing in ("gateway list", "alerts silences", "policy history old"):
        assert shown(standby, *listing.split()) == shown(primary, *listing.split()) != []
    assert shown(standby, "rollout", "promote", "shop", "--yes")["percent"] == 50


def test_a_running_mirror_follows_large_changes_and_undoes_the_standbys_own(servers):
    primary, standby = servers.start("serve"), servers.start("serve", "--max-request-size", "16KiB")
    gateway(primary, "kept")
    gateway(primary, "deleted")
    follower = servers.spawn("mirror", *command(primary, standby))
    follower.until("the gateways arrive", lambda: len(shown(standby, "gateway", "list")) == 2)
    gateway(standby, "own")
    gateway(standby, "kept", "other")
    cli(primary, "gateway", "delete", "deleted")
    padded = [f"# {'x' * 10_000}\nservice: s{number}\ncall: {{timeout: 1s}}\n" for number in range(4)]
    cli(primary, "policy", "apply", "-", stdin="---\n".join(padded))
    assert follower.until("the policies arrive", lambda: len(shown(standby, "policy", "list"))) == 4
    assert differences(primary, standby) == set()
    assert shown(standby, "gateway", "list") == shown(primary, "gateway", "list")


def test_a_cluster_with_only_a_gateway_is_not_made_a_standby(servers):
    source, other = servers.start("serve"), servers.start("serve")
    gateway(other, "edge")
    assert "holds other data" in mirror(source, other, "--once", check=False).stderr
    assert len(shown(other, "gateway", "list")) == 1


def test_the_source_needs_the_role_root(servers, tmp_path):
    primary, standby = servers.start("serve"), servers.start("serve")
    (password := tmp_path / "password").write_text("secret")
    for line in "user add root:secret", "user add ann:secret", "user grant-role root root", "role add all":
        primary.etcdctl(*line.split())
    primary.etcdctl("role", "grant-permission", "all", "--prefix", "read", "")
    cli(primary, "role", "grant-service", "all", "discover", "*", "--all-namespaces")
    primary.etcdctl("user", "grant-role", "ann", "all")
    primary.etcdctl("auth", "enable")
    for flag in "--once", "--verify":
        login = "--from-user", "ann", "--from-password-file", password
        done = mirror(primary, standby, flag, "--insecure", *login, check=False)
        assert (done.returncode != 0, "the user needs the role root" in done.stderr) == (True, True), done.stderr


def test_verify_lists_the_policies_that_etcd_cannot_hold(servers):
    primary, etcd = servers.start("serve"), servers.start("etcd")
    cli(primary, "put", "a", "b")
    apply(primary, timeout_policy("shop", 1))
    mirror(primary, etcd, "--once")
    assert differences(primary, etcd) == {("policy", "default/shop", "missing")}
    cli(primary, "policy", "delete", "shop")
    assert differences(primary, etcd) == set()


def test_verify_outlasts_a_stalled_mirror_and_a_document_that_keeps_changing(servers):
    primary, standby = servers.start("serve"), servers.start("serve")
    gateway(primary, "edge")
    follower = servers.spawn("mirror", *command(primary, standby))
    follower.until("the gateway arrives", lambda: shown(standby, "gateway", "list"))
    done = threading.Event()

    def keep_changing():
        number = 0
        while not done.is_set():
            number += 1
            cli(primary, "persistent", "add", "db", "192.0.2.2:5432", "--id", "i", "--zone", f"z{number}")

    follower.pause()
    cli(primary, "lease", "grant", "600")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        changing, verdict = pool.submit(keep_changing), pool.submit(differences, primary, standby)
        try:
            # The stall is the fault: a mirror on a busy machine pauses for longer than this.
            concurrent.futures.wait([verdict], timeout=4.5)
            follower.process.send_signal(signal.SIGCONT)
            assert verdict.result() == set()
        finally:
            done.set()
        changing.result()


def test_a_promoted_standby_lists_the_clients_with_policies_that_it_never_received(servers):
    primary, standby = servers.start("serve"), servers.start("serve")
    apply(primary, timeout_policy("changed", 1))
    mirror(primary, standby, "--once")

    def status(service):
        found = shown(standby, "policy", "status", service)
        return found["callers"]["in_force"], [one["revision"] for one in found["laggards"]]

    with quorate.Client(primary.client, backup_endpoints=standby.client) as client:
        for service in ("changed", "new"):
            client.discover(service)
            until("the standby counts the client", lambda service=service: status(service) == (1, []))
        for service in ("changed", "new"):
            cli(primary, "policy", "apply", "-", "--wait", stdin=json.dumps(timeout_policy(service, 2)))
        primary.kill()
        cli(standby, "standby", "promote")
        until("they are listed", lambda: [status("changed"), status("new")] == [(0, [2]), (0, [3])])
        assert "has the newer revision 2" in cli(standby, "policy", "status", "changed").stdout
        assert "one would reach 1 of 1 callers" in cli(standby, "policy", "status", "new").stdout
        cli(standby, "policy", "delete", "new", "--force", "--wait")
        assert client.policy("new") is None


def test_clients_drop_a_policy_that_only_a_demoted_primary_had(servers):
    east, west = servers.start("serve"), servers.start("serve")
    apply(east, timeout_policy("kept", 1))
    mirror(east, west, "--once")
    with quorate.Client(east.client) as client:
        client.discover("lost")
        cli(east, "policy", "apply", "-", "--wait", stdin=json.dumps(timeout_policy("lost", 1)))
        assert client.policy("lost")
        cli(west, "standby", "promote", "--yes")
        cli(east, "standby", "demote")
        for _ in range(2):
            mirror(west, east, "--once")
        until("the client drops it", lambda: client.policy("lost") is None)
        assert differences(west, east) == set()
        assert shown(east, "policy", "history", "lost")[0]["deleted"]
        until("the client is up to date", lambda: shown(east, "policy", "status", "lost")["callers"]["in_force"] == 1)

        apply(west, timeout_policy("lost", 2))
        mirror(west, east, "--once")
        until("the client takes the source's", lambda: client.policy("lost"))
        assert differences(west, east) == set()
