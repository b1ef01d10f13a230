"""Edge nodes follow their cluster's successor, and no other cluster."""

import json
import shutil

import dns.message
import dns.query
import quorate
from edge_support import FLAGS, addresses, edge, expect
from servers import QUORATE, TIMEOUT, run, until
from test_secure import Cluster, tls


def state(path):
    until("the state file exists", path.exists)
    return json.loads(path.read_text())


def restore(member, snapshot, *flags):
    member.kill()
    shutil.rmtree(member.data)
    run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", member.data, *flags)
    member.start().wait()


def restart(node):
    node.kill()
    return node.start()


def follows(node, member):
    node.until(f"it is at {member.name}", lambda: node.ready()["cluster_id"] == member.ready()["cluster_id"])


def test_it_follows_restores_but_joins_no_staging_copy(servers, tmp_path):
    member, file, snapshot = servers.start("serve", *FLAGS), tmp_path / "state", tmp_path / "backup.db"
    node = edge(servers, member, "--state-file", file, "--listen-dns", "127.0.0.1:0")
    host, port = node.ready()["dns"][0].split(":")
    state(file)
    member.quorate("snapshot", "save", snapshot)
    member.quorate("persistent", "add", "db", "10.0.0.1:1")
    expect(node, "db", "10.0.0.1:1")

    with quorate.Client(node.client) as client:
        client.register("web", "10.0.0.9:80")
        restore(member, snapshot)
        expect(member, "web", "10.0.0.9:80")
    node.quorate("persistent", "add", "db", "10.0.0.2:1")
    expect(node, "db", "10.0.0.2:1")
    query = dns.message.make_query("db.service.quorate", "A")
    until("DNS has the new view", lambda: "10.0.0.2" in str(dns.query.udp(query, host, TIMEOUT, int(port))))

    stateless = edge(servers, member)
    restore(member, snapshot, "--staging")
    node.until("it is not ready", lambda: "another cluster" in node.http("/readyz")[1])
    assert addresses(node, "db") == {"10.0.0.2:1"}
    assert stateless.process.wait(TIMEOUT) == 1
    restart(node).until("it stays out", lambda: "another cluster" in node.http("/readyz")[1])

    # This copy knows nothing of the first restore.
    restore(member, snapshot)
    follows(node.wait(), member)


def test_it_follows_a_promotion_to_another_ca_and_does_not_go_back(servers, tmp_path):
    east, west = Cluster(servers), Cluster(servers)
    token, files = east.run("token create --role edge"), [tmp_path / "running", tmp_path / "stopped"]
    running, stopped = (east.edge(token, "--state-file", file).wait() for file in files)
    source = "--from", east.first.url, "--from-credentials", east.root
    run(QUORATE, "mirror", *source, "--to", west.first.url, "--to-credentials", west.root, "--once", "--announce")
    until("they know the standby", lambda: all(state(file)["standbys"] == [[west.first.url]] for file in files))
    stopped.kill()
    east.first.kill()
    running.until("it is cut off", lambda: "cannot connect to any member" in running.output())
    assert running.http("/readyz")[0] == 200

    west.run("standby promote")
    for node in running, stopped.start().wait():
        follows(node, west.first)
        node.quorate("put", "key", "value", "--credentials", west.root)

    until("it has stored that", lambda: state(files[0])["cluster_id"] == west.first.ready()["cluster_id"])
    west.first.kill()
    east.first.start().wait()
    running.log.write_text("")
    restart(running).until("it avoids the old primary", lambda: "former primary" in running.output())
    west.first.start()
    assert running.wait().http("/readyz", context=tls(west.root))[0] == 200


def test_it_does_not_leave_a_working_primary_for_a_clone_at_its_standbys_address(servers, tmp_path):
    east, west = (servers.start("serve", *FLAGS) for _ in range(2))
    run(QUORATE, "mirror", "--from", east.url, "--to", west.url, "--once", "--announce")
    east.quorate("snapshot", "save", tmp_path / "backup.db")
    restore(west, tmp_path / "backup.db")
    node = edge(servers, east)
    node.until("it warns", lambda: "standby forget" in node.output())
    east.kill()
    node.until("it is cut off for a while", lambda: (json.loads(node.http("/edge")[1])["cut_off_ms"] or 0) > 1500)
    east.start().wait()
    assert node.ready()["cluster_id"] == east.ready()["cluster_id"]


def test_it_follows_a_switch_over_and_the_way_back(servers):
    east, west = (servers.start("serve", *FLAGS) for _ in range(2))
    run(QUORATE, "mirror", "--from", east.url, "--to", west.url, "--once", "--announce")
    node = edge(servers, east)
    west.quorate("standby", "promote")
    follows(node, west)

    west.quorate("standby", "demote")
    run(QUORATE, "mirror", "--from", west.url, "--to", east.url, "--once")
    east.quorate("standby", "promote")
    follows(node, east)


def test_after_all_members_are_replaced_it_restarts_from_its_state_file_or_doctor_warns(servers, tmp_path):
    old, file = servers.start("serve", *FLAGS), tmp_path / "state"
    node, stateless = edge(servers, old, "--state-file", file), edge(servers, old)
    new = servers.member("serve", *FLAGS, "--join", old.peer).start().wait()
    until("the old member is removed", lambda: new.quorate("member", "remove", old.name), ignoring=AssertionError)
    old.kill()
    until("it has stored the change", lambda: state(file)["members"] == [new.url])
    restart(node).wait()

    def warnings():
        return [line for line in new.quorate("doctor", check=False).stdout.splitlines() if "no address in" in line]

    (warning,) = until("doctor warns", warnings)
    assert stateless.name in warning and node.name not in warning
