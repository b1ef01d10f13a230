"""Queues at the server's limits, through outages and upgrades, over HTTP, and in a trace."""

import json
import subprocess
import threading
import time

import pytest
import quorate
from quorate._context import continuing, current_traceparent
from servers import QUORATE, TIMEOUT, run, until

TRACE = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


def counts(queue):
    status = queue.status()
    return status.ready, status.claimed, status.delayed, status.dead


def drain(queue, count, **options):
    done = []

    def job(claim):
        done.append(claim.value)
        if len(done) == count:
            queue.stop()

    queue.run(job, **options)
    return done


@pytest.mark.parametrize("limit", ["quota", "leases", "store"])
def test_a_backlog_drains_at_a_limit(servers, limit):
    server = servers.start("serve", "--max-leases", "8", "--quota", "4MiB")
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        queue, leases = client.queue("shop/jobs"), []
        queue.put_all(["x" * 1000] * 20)
        queue.put("later", delay=3600)
        if limit == "quota":
            server.quorate("quota", "set", "namespace", "shop", "--stored-bytes", "1KiB", "--prefixes", "shop/")
        with pytest.raises(quorate.QuorateError, match=r"limit|quota|space exceeded"):
            for number in range(1000):
                if limit == "leases":
                    leases.append(client.lease(600))
                else:
                    client.put(f"shop/filler/{number}", "x" * 100_000)
        assert len(drain(queue, 20, concurrency=4)) == 20
        assert (queue.purge(), counts(queue)) == (1, (0, 0, 0, 0))


def test_a_job_outlasts_an_outage_and_a_delay_runs_through_it(servers):
    server, seen = servers.start("serve"), []
    with quorate.Client(server.client) as client:
        queue = client.queue("jobs", ttl=2, max_deliveries=1)

        def job(claim):
            queue.stop()
            queue.put("later", delay=3)
            server.kill()
            seen.append(claim.lost.wait(3))
            server.start().wait()

        queue.put("first")
        queue.run(job)
        assert (seen, counts(queue)) == ([False], (1, 0, 0, 0))


def test_queues_wait_for_the_cluster_version(servers):
    server = servers.start("serve", "--max-cluster-version", "8")
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        queue = client.queue("jobs")
        with pytest.raises(quorate.FailedPreconditionError, match=r"version 9.*--max-cluster-version"):
            queue.put("early")
        client.put("jobs/1766793600000000000", "of an older producer")
        done = []
        worker = threading.Thread(target=lambda: done.extend(drain(queue, 1)), daemon=True)
        worker.start()
        server.stop()
        server.command = [part for part in server.command if part not in ("--max-cluster-version", "8")]
        server.start().wait()
        worker.join(TIMEOUT)
        assert done == [b"of an older producer"]


def test_the_http_api_puts_claims_lists_and_controls(server):
    def post(path, **body):
        status, text = server.http(f"/v1/queue/{path}", json.dumps({"name": "web", **body}), headers=JSON)
        assert status == 200, text
        return json.loads(text)

    def listed(state):
        return json.loads(server.http(f"/v1/queue/items?name=web&state={state}")[1])["items"]

    items = [{"value": {"hex": "ff"}, "idempotency_key": "k"}, {"value": "b", "idempotency_key": "k"}]
    first, repeated, later = post("items", items=[*items, {"value": "c", "delay": "1h"}])["ids"]
    assert (repeated, [item["id"] for item in listed("delayed")]) == (None, [later])
    claimed = post("claim")
    assert (claimed["item"]["value"], listed("claimed")[0]["holder"]) == ({"hex": "ff"}, "127.0.0.1")
    assert post("finish", claim=claimed["claim"], action="reject", error="no") == {"finished": True}
    assert post("finish", claim=claimed["claim"], action="ack") == {"finished": False}
    assert [(item["id"], item["last_error"]) for item in listed("dead")] == [(first, "no")]
    assert post("claim") == {"item": None, "claim": None}
    post("items", items=[{"value": "soon", "delay": "200ms"}])
    assert post("finish", claim=post("claim", wait="20s")["claim"], action="ack") == {"finished": True}
    assert post("control", action="retry", id=later) == {"count": 1}
    assert post("control", action="purge") == {"count": 2}


JSON = {"content-type": "application/json"}


def test_a_job_continues_the_trace_of_its_put(server):
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        queue, seen = client.queue("traced"), []
        with continuing(TRACE):
            queue.put_all(["a", quorate.NewItem("b", priority=1)])
        queue.run(lambda claim: (seen.append(current_traceparent()), queue.stop()))
    command = run(
        QUORATE,
        "queue",
        "run",
        "traced",
        "--endpoints",
        server.client,
        "--count=1",
        "--",
        "sh",
        "-c",
        "echo $TRACEPARENT",
    )
    assert [*seen, command.stdout.strip()] == [TRACE, TRACE]


def test_lines_are_added_before_the_input_ends(server):
    line = [QUORATE, "queue", "put", "streamed", "--lines", "--idempotency-key=k", "--endpoints", server.client]
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        queue = client.queue("streamed")
        with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as putting:
            putting.stdin.write(b"a\n\nb\r")
            until("the first line is added", lambda: queue.status().ready == 1)
            assert putting.communicate(b"\nc\rd", TIMEOUT)[0] == b"3 added\n"
        assert run(*line, stdin="a\n\nb\nc\rd").stdout == "0 added\n"
        assert [item.value for item in queue.items()] == [b"a", b"b", b"c\rd"]


def test_a_command_rejects_or_postpones_and_an_operator_lists_retries_and_removes(server):
    def queue(*line, **options):
        return json.loads(server.quorate("queue", *line, "--output", "json", **options).stdout)

    rejected, postponed = (queue("put", "exits", code)["id"] for code in ("65", "75"))
    flags = ["--reject-on=65", "--postpone-on=75", "--retry-delay=1h", "--timeout=0"]
    assert (
        run(
            QUORATE,
            "queue",
            "run",
            "exits",
            "--endpoints",
            server.client,
            *flags,
            "--",
            "sh",
            "-c",
            "exit $(cat)",
            check=False,
        ).returncode
        == 65
    )
    found = [queue("items", "exits", "--state", state)[0] for state in ("dead", "delayed")]
    assert [(item["id"], item["deliveries"]) for item in found] == [(rejected, 1), (postponed, 0)]
    queue("retry", "exits", rejected), queue("remove", "exits", postponed), queue("pause", "exits")
    assert server.quorate("queue", "remove", "exits", postponed, check=False).returncode == 6
    assert queue("list", "exi")[0].items() >= {"name": "exits", "ready": 1, "delayed": 0, "paused": True}.items()


def test_one_grant_gives_a_service_its_queue(servers):
    server = servers.start("serve", "--bcrypt-cost", "4")
    for line in "user add root:root", "user grant-role root root", "role add app", "user add app:app":
        server.etcdctl(*line.split())
    server.etcdctl("user", "grant-role", "app", "app")
    server.quorate("role", "grant-permission", "app", "readwrite", "orders", "--queue")
    server.etcdctl("auth", "enable")
    with quorate.Client(server.client, user="app", password="app", request_timeout=TIMEOUT) as client:
        client.queue("orders").put("a")
        assert (client.queues(), drain(client.queue("orders"), 1)) == (["orders"], [b"a"])
        with pytest.raises(quorate.PermissionDeniedError):
            client.queue("orders2").put("a")


LAST_LEASE = "__quorate/queue-leases/idempotency"


def lease_after_put(client, name):
    """The lease of the put's idempotency key."""
    assert client.queue(name).put("item", idempotency_key="k")
    return client.get(f"__quorate/queue/{name}/idempotency/k").lease


def test_queues_share_the_lease_of_their_keys_and_a_user_cannot_replace_it(server):
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
        with client.lease(ttl=600) as own:
            client.put(LAST_LEASE, str(time.time_ns() // 10**6), lease=own)
            assert lease_after_put(client, "shared-a") == lease_after_put(client, "shared-b")
        assert client.queue("shared-a").put("item", idempotency_key="k") is None


def test_a_users_lease_is_not_shared_even_with_the_id_of_a_shared_one(servers):
    server = servers.start("serve", "--bcrypt-cost", "4")
    for line in "user add root:root", "user grant-role root root", "auth enable":
        server.etcdctl(*line.split())
    with quorate.Client(server.client, user="root", password="root", request_timeout=TIMEOUT) as client:
        shared = lease_after_put(client, "first")
        # A shared lease has the revision of its grant above the lowest byte.
        own = shared + (1 << 8)
        token = json.loads(server.http("/v3/auth/authenticate", '{"name": "root", "password": "root"}')[1])["token"]
        grant = json.dumps({"ID": own, "TTL": 600})
        assert server.http("/v3/lease/grant", grant, headers={"authorization": token})[0] == 200
        server.etcdctl("--user=root:root", "put", f"--lease={own:x}", LAST_LEASE, time.time_ns() // 10**6)
        assert client.get(LAST_LEASE).mod_revision == own >> 8 & 0xFFFF
        assert lease_after_put(client, "second") != own


def test_a_put_needs_no_free_lease(servers):
    server = servers.start("serve", "--max-leases", "1")
    with quorate.Client(server.client, request_timeout=TIMEOUT) as client, client.lease(ttl=600):
        with pytest.raises(quorate.QuorateError, match="limit"):
            client.lease(ttl=600)
        assert lease_after_put(client, "jobs")
        assert client.queue("jobs").put("item", idempotency_key="k") is None


def test_idempotency_keys_and_their_lease_outlast_a_restart_a_restore_and_a_promotion(servers, tmp_path):
    primary, standby, restored = servers.start("serve"), servers.start("serve"), servers.member("serve")
    with quorate.Client(primary.client, request_timeout=TIMEOUT) as client:
        lease = lease_after_put(client, "jobs")
    run(QUORATE, "mirror", "--from", primary.url, "--to", standby.url, "--once", "--request-timeout", TIMEOUT)
    standby.quorate("standby", "promote", "--yes")
    primary.quorate("snapshot", "save", tmp_path / "backup.db")
    run(QUORATE, "snapshot", "restore", tmp_path / "backup.db", "--data-dir", restored.data)
    primary.kill()
    for server in primary.start().wait(), restored.start().wait(), standby:
        with quorate.Client(server.client, request_timeout=TIMEOUT) as client:
            queue = client.queue("jobs")
            assert (queue.put("item", idempotency_key="k"), counts(queue)) == (None, (1, 0, 0, 0))
            assert json.loads(server.etcdctl("lease", "timetolive", f"{lease:x}", "-w", "json").stdout)["ttl"] > 3000
            server.etcdctl("lease", "revoke", f"{lease:x}")
            assert lease_after_put(client, "jobs") != lease
