"""etcd's health checks, descriptions, log format, readiness signals and metrics."""

import json
import re
import socket
import time
import uuid

import pytest
from exposition import scrape, total
from gateway import Stream, b64, call
from servers import ETCDCTL, TIMEOUT, fetch, until

READY = "ready to serve client requests"
CHECKS = ["serializable_read", "linearizable_read", "data_corruption", "non_learner"]
PUT = {"grpc_service": "etcdserverpb.KV", "grpc_method": "Put", "grpc_type": "unary"}
WATCH = {"grpc_service": "etcdserverpb.Watch", "grpc_method": "Watch", "grpc_type": "bidi_stream"}


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("quorate-etcd", "--metrics=extensive", "--host-whitelist=known.test")


def member_ids(server):
    members = json.loads(server.etcdctl("member", "list", "-w", "json").stdout)["members"]
    return {member["name"]: f"{member['ID']:x}" for member in members}


def test_each_check_has_its_own_path(server):
    assert server.http("/readyz?verbose") == (200, "".join(f"[+]{name} ok\n" for name in CHECKS) + "ok\n")
    for path in ["/livez/serializable_read", *(f"/readyz/{name}" for name in CHECKS)]:
        assert server.http(path) == (200, "ok\n")
        assert server.http(f"{path}?verbose") == (200, f"[+]{path.split('/')[2]} ok\nok\n")
    assert server.http("/livez/non_learner") == (404, "no such check; use one of: serializable_read\n")


def test_a_learner_is_not_ready_but_data_and_session_nodes_are(servers):
    voter = servers.start("serve")

    def join(flag):
        return servers.member("serve", "--join", voter.peer, flag).start().wait()

    learner = join("--role=learner")
    status, text = learner.http("/readyz")
    assert status == 503 and "[-]non_learner failed: not supported for learner\n" in text
    assert learner.http("/readyz/non_learner?exclude=non_learner")[0] == 503
    for path in ("/readyz?exclude=non_learner", "/readyz/linearizable_read", "/livez", "/readyz/registry"):
        assert learner.http(path) == (200, "ok\n"), path
    assert total(learner, "etcd_server_is_learner") == 1
    members = json.loads(fetch(f"{voter.peer_url}/members")[1])
    assert [member["name"] for member in members if member.get("isLearner")] == [learner.name]
    for flag in ("--roles=data", "--roles=session"):
        assert join(flag).http("/readyz") == (200, "ok\n"), flag

    promote = ["member", "promote", member_ids(voter)[learner.name]]
    until("the learner is promoted", lambda: voter.etcdctl(*promote, check=False).returncode == 0)
    until("it is ready", lambda: learner.http("/readyz")[0] == 200)
    assert total(learner, "etcd_server_is_learner") == 0


def test_the_peer_port_describes_the_cluster_as_etcd_does(server, servers):
    for one in (servers.start("etcd"), server):
        member = {"name": one.name, "peerURLs": [one.peer_url], "clientURLs": [one.url]}
        expected = [member | {"id": int(member_ids(one)[one.name], 16)}]
        until("it is listed", lambda: json.loads(fetch(f"{one.peer_url}/members")[1]) == expected)  # noqa: B023
        assert fetch(f"{one.peer_url}/version") == one.http("/version")
    version = json.loads(server.http("/version")[1])
    assert version["storage"] == version["etcdcluster"]


def test_a_browser_cannot_use_the_peer_port(server):
    status, text = fetch(f"{server.peer_url}/quorate.v1.Peer/Identify", b"\0" * 5)
    assert status == 404 and "peer port" in text
    members = f"{server.peer_url}/members"
    assert fetch(members, headers={"Origin": "http://other.test"})[0] == 403
    assert fetch(members, headers={"Host": "other.test"})[0] == 421
    assert fetch(members, headers={"Host": "known.test"})[0] == 200


def test_http_1_keeps_no_place_on_the_peer_port(server):
    host, port = server.peer.split(":")
    with socket.create_connection((host, int(port)), TIMEOUT) as connection:
        connection.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n" * 2)
        assert connection.makefile("rb").read().count(b"200 OK") == 1


def test_debug_vars_has_the_raft_status_and_no_arguments(server):
    variables = json.loads(server.http("/debug/vars")[1])
    own = member_ids(server)[server.name]
    assert {"id": own, "lead": own, "raftState": "StateLeader"}.items() <= variables["raft.status"].items()
    assert variables["file_descriptor_limit"] == total(server, "process_max_fds")
    assert variables["cmdline"] == server.command[:1]


def ready_line(server):
    server.until("it logs that it is ready", lambda: READY in server.output())
    return next(json.loads(line) for line in server.output().splitlines() if READY in line)


def test_only_etcd_mode_has_etcds_log_keys(server, servers):
    line = ready_line(server)
    assert list(line)[:4] == ["level", "ts", "caller", "msg"]
    assert (line["level"], line["msg"]) == ("info", READY)
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z", line["ts"])
    assert re.fullmatch(r"\w+/\w+\.rs:\d+", line["caller"])
    line = ready_line(servers.start("serve", "--log-format=json"))
    assert (line["level"], line["message"]) == ("INFO", READY) and "timestamp" in line


def test_a_slow_request_is_logged(servers):
    server = servers.start("quorate-etcd", "--warning-unary-request-duration=1ns")
    server.etcdctl("put", "private", "value")
    line = until("it is logged", lambda: re.search(".*slow request.*", server.output()))[0]
    assert json.loads(line)["method"] == "etcdserverpb.KV/Put" and "private" not in line


@pytest.mark.parametrize("kind", ["serve", "quorate-etcd"])
def test_only_etcd_modes_ready_line_waits_for_a_leader(servers, kind):
    first, second = members = [servers.member(kind) for _ in range(2)]
    for member in members:
        member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer_url}" for one in members)]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        name = uuid.uuid4().hex
        manager.bind(f"\0{name}")
        manager.settimeout(TIMEOUT)
        first.env = {"NOTIFY_SOCKET": f"@{name}"}
        first.start()
        assert manager.recv(64) == b"READY=1\n"
    first.until("it has started", lambda: re.search(f"{READY}|waiting for a leader", first.output()))
    assert first.http("/v1/services")[0] == 200
    assert first.http("/readyz/linearizable_read")[0] == 503
    assert (READY in first.output()) == (kind == "serve")
    second.start()
    first.until("it is ready", lambda: READY in first.output())
    assert kind == "serve" or total(first, "etcd_server_has_leader") == 1


def test_rpcs_and_their_bytes_are_counted(servers):
    earliest = time.time()
    server = servers.start("serve")
    # The boot time is in whole seconds.
    assert earliest - 2 <= total(server, "process_start_time_seconds") <= time.time() + 2
    assert total(server, "etcd_network_client_grpc_received_bytes_total") == 0
    healthy = total(server, "etcd_server_health_success")
    assert server.http("/health")[0] == 200
    assert total(server, "etcd_server_health_success") == healthy + 1
    assert total(server, "etcd_network_known_peers") == 1
    assert 0 < total(server, "os_fd_used") < total(server, "os_fd_limit")
    server.etcdctl("put", "key", "x" * 50_000)
    server.quorate("put", "other", "value")
    assert server.etcdctl("put", "key", "value", "--lease=1", check=False).returncode != 0
    assert total(server, "grpc_server_started_total", **PUT) == 3
    assert total(server, "grpc_server_handled_total", **PUT, grpc_code="OK") == 2
    assert total(server, "grpc_server_handled_total", **PUT, grpc_code="NotFound") == 1
    assert total(server, "grpc_server_handling_seconds_bucket", **PUT, le="+Inf") == 3
    assert total(server, "etcd_server_proposals_failed_total") == 0
    assert 50_000 < total(server, "etcd_network_client_grpc_received_bytes_total") < 60_000
    assert total(server, "etcd_network_client_grpc_sent_bytes_total") < 10_000
    server.etcdctl("get", "key")
    assert 50_000 < total(server, "etcd_network_client_grpc_sent_bytes_total") < 60_000


def test_key_operations_are_counted_on_each_member_as_etcd_counts_them(servers):
    names = ["etcd_mvcc_put_total", "etcd_mvcc_delete_total", "etcd_mvcc_txn_total", "etcd_debugging_mvcc_keys_total"]
    names += [f"etcd_debugging_lease_{verb}_total" for verb in ("granted", "revoked")]
    names += ["etcd_debugging_mvcc_total_put_size_in_bytes"]

    def put(key, **more):
        return {"key": b64(key), "value": b64("value"), **more}

    def counts(server):
        return [total(server, name) for name in names]

    etcd, members = servers.start("etcd"), servers.cluster("quorate-etcd", 2)
    for server in (etcd, members[0]):
        call(server, "lease/grant", {"ID": 7, "TTL": 600})
        for request in (put("a"), put("a"), put("b"), put("leased", lease=7)):
            call(server, "kv/put", request)
        assert server.etcdctl("put", "rejected", "value", "--lease=1", check=False).returncode != 0
        call(server, "kv/deleterange", {"key": b64("a"), "range_end": b64("c")})
        call(server, "kv/deleterange", {"key": b64("absent")})
        call(server, "kv/txn", {"success": [{"request_put": put("c")}], "failure": [{"request_put": put("d")}]})
        nested = {"request_txn": {"success": [{"request_delete_range": {"key": b64("c")}}]}}
        call(server, "kv/txn", {"success": [{"request_put": put("e")}, nested]})
        call(server, "lease/revoke", {"ID": 7})
    assert counts(members[0]) == counts(etcd) == [6, 4, 1, 1, 1, 1, 41]
    until("the other member has counted the same", lambda: counts(members[1]) == counts(etcd))


def test_reads_watches_and_lease_renewals_are_counted(servers):
    server, key = servers.start("serve"), {"key": b64("key")}
    call(server, "kv/range", key)
    call(server, "kv/txn", {"success": [{"request_range": key}] * 2})
    assert (total(server, "etcd_mvcc_range_total"), total(server, "etcd_mvcc_txn_total")) == (3, 1)

    call(server, "lease/grant", {"ID": 7, "TTL": 600})
    for lease in (7, 8):
        call(server, "lease/keepalive", {"ID": lease})
    assert total(server, "etcd_debugging_lease_renewed_total") == 1
    call(server, "lease/grant", {"TTL": 1})

    def watches():
        names = ["watch_stream", "watcher", "slow_watcher", "events"]
        return [total(server, f"etcd_debugging_mvcc_{name}_total") for name in names]

    with Stream(server, "watch", {"create_request": key}, {"create_request": key}) as stream:
        assert all(stream.line()["result"]["created"] for _ in range(2))
        call(server, "kv/put", key)
        assert all(stream.line()["result"]["events"] for _ in range(2))
        assert watches() == [1, 2, 0, 2]
    until("the stream is closed", lambda: watches() == [0, 0, 0, 2])
    until("the lease has expired", lambda: total(server, "etcd_debugging_server_lease_expired_total") == 1)
    assert total(server, "etcd_debugging_lease_revoked_total") == 1


def test_a_stream_is_handled_when_it_ends(server, servers):
    watcher = servers.spawn("watcher", ETCDCTL, "--endpoints", server.url, "watch", "key")
    until("it watches", lambda: server.etcdctl("put", "key", "seen") and "seen" in watcher.output())
    assert total(server, "grpc_server_started_total", **WATCH) == 1
    assert total(server, "grpc_server_handled_total", **WATCH) == 0
    watcher.kill()
    until("it has ended", lambda: total(server, "grpc_server_handled_total", **WATCH) == 1)
    server.etcdctl("snapshot", "save", servers.directory / "snapshot")
    assert total(server, "grpc_server_handled_total", grpc_method="Snapshot", grpc_code="OK") == 1


def test_the_database_metrics_equal_the_status(server):
    def agree():
        status = json.loads(server.etcdctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]
        sizes = [total(server, f"etcd_mvcc_db_total_size{kind}_in_bytes") for kind in ("", "_in_use")]
        return sizes == [status["dbSize"], status["dbSizeInUse"]]

    server.etcdctl("put", "key", "value")
    server.etcdctl("defrag")
    until("they agree", agree)


def test_a_write_is_counted_in_the_disk_metrics(server):
    log, database = (f"etcd_disk_{kind}_duration_seconds_count" for kind in ("wal_fsync", "backend_commit"))
    fsyncs, commits = total(server, log), total(server, database)
    server.etcdctl("put", "key", "value")
    until("the log is synced", lambda: total(server, log) > fsyncs)
    # The write reaches the database file with the next periodic checkpoint.
    until("the database commits", lambda: total(server, database) > commits)


def test_the_peer_metrics_follow_the_cluster(servers):
    members = servers.cluster("quorate-etcd", 3)
    ids = until("all have names", lambda: len(found := member_ids(members[0])) == 3 and found)
    assert "grpc_server_handling_seconds_bucket" not in scrape(members[0])
    leader = until("one leads", lambda: [one for one in members if total(one, "etcd_server_is_leader")])[0]
    survivor, lost = (one for one in members if one is not leader)
    leader.etcdctl("put", "key", "x" * 100_000)
    to_survivor, from_leader = {"To": ids[survivor.name]}, {"From": ids[leader.name]}
    until("it is sent", lambda: total(leader, "etcd_network_peer_sent_bytes_total", **to_survivor) > 100_000)
    until("it arrives", lambda: total(survivor, "etcd_network_peer_received_bytes_total", **from_leader) > 100_000)
    until("a ping", lambda: total(leader, "etcd_network_peer_round_trip_time_seconds_count", **to_survivor))

    def failures():
        return total(survivor, "etcd_network_peer_sent_failures_total", To=ids[lost.name])

    before = failures()
    lost.kill()
    leader.pause()
    until("sending fails", lambda: failures() > before)
    assert survivor.etcdctl("put", "key", "value", "--command-timeout=2s", check=False).returncode != 0
    until("the write has failed", lambda: total(survivor, "etcd_server_proposals_failed_total") > 0)
    until("there is no leader", lambda: total(survivor, "etcd_server_has_leader") == 0)
