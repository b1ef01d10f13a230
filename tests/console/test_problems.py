"""One verdict: the API, the command line, the metrics and the pages show the same problems of services and jobs."""

import itertools
import json
import re
import socket
import threading
import time

import pytest
from console_support import FAST, add_user, api, as_root, check_accessibility, screenshot, token
from key_support import at, grant, put
from playwright.sync_api import expect
from servers import QUORATE, TIMEOUT, until
from services_support import Registry
from test_successes import repeating, respond

HOUR_MS = 3_600_000
BAD = "127.0.0.1:1"


def problems(server, user=None):
    listed = api(server, "GET", "/v1/problems?limit=1000", user=user)["problems"]
    return {(problem["name"], problem["code"]) for problem in listed}


def doctor(server):
    findings = json.loads(server.quorate("doctor", "--output", "json", check=False).stdout)
    subjects = (re.match(r"(?:service default/|queue |schedule |partitions )(\S+):", f["problem"]) for f in findings)
    return {(subject[1], finding["code"]) for subject, finding in zip(subjects, findings, strict=True) if subject}


def metrics(server, user=None):
    _, text = server.http("/metrics", headers={"Authorization": f"Bearer {token(server, user)}"} if user else {})
    return text


def alerted(server, user=None):
    return set(re.findall(r'^quorate_job_problems.*name="(.*?)",problem="(\w+)"', metrics(server, user), re.MULTILINE))


def verdict(page):
    return page.get_by_role("region", name="Verdict").get_by_role("heading")


def calling(client, statuses):
    """Calls each service. `statuses` gives a service's next status at an address."""

    def call():
        for service in list(statuses) * 20:
            pick = client.pick(service)
            respond(pick, statuses[service](pick.instance.address))

    return repeating(call)


def register(client, service):
    for port in 1, 2, 3:
        client.register(service, f"127.0.0.1:{port}", ttl=600)
    until("all are listed", lambda: len(client.discover(service).instances) == 3)


@pytest.mark.parametrize("status", [500, 401])
def test_an_instance_that_fails_half_of_its_calls_is_a_warning_that_leads_to_it(servers, visit, connect, status):
    # A long window keeps the calls from before the caller has ejected the instance.
    server = servers.start("serve", "--traffic-interval", "2s")
    client, halves = connect(server, caller="web"), itertools.cycle([status, 200])
    register(client, "orders")
    with calling(client, {"orders": lambda address: next(halves) if address == BAD else 200}):
        page = visit(server)
        expect(verdict(page)).to_contain_text(f"default/orders: instance {BAD} is failing")
        assert doctor(server) == {("orders", "instance_failing")}
        assert f"instance {BAD} is failing" in server.quorate("services").stdout
        check_accessibility(page)
        screenshot(page, "problems-instance")
        page.get_by_role("table", name="Problems").get_by_role("link").click()
        expect(page.get_by_role("dialog", name=BAD)).to_contain_text("Up, but failing")
        page.keyboard.press("Escape")
        expect(page.get_by_role("table", name="Instances").get_by_text("Up, but failing")).to_have_count(1)


def test_the_filter_and_the_graph_follow_the_calls(servers, visit, connect):
    server = servers.start("serve", *FAST)
    client, lookups = connect(server, caller="web"), itertools.cycle([200, 404, 404])
    statuses = {"broken": lambda _: 500, "misrouted": lambda _: 404, "cache": lambda _: next(lookups)}
    for service in statuses:
        register(client, service)
    with calling(client, statuses):
        page = visit(server, "/services")
        names = page.get_by_role("table", name="Services").get_by_role("link")
        page.get_by_label("Health").select_option(label="Unhealthy")
        expect(names).to_have_text(["default/broken", "default/misrouted"])
        screenshot(page, "problems-services")
        page.get_by_label("Health").select_option(label="Healthy")
        expect(names).to_have_text(["default/cache"])
        assert Registry(server, "default").instances("misrouted")["health"] == "degraded"
        page.goto("/ui/graph")
        expect(page.locator(".graph-edge.graph-bad")).to_have_count(2)
        expect(page.locator(".graph-edge.graph-normal")).to_have_count(1)
        screenshot(page, "problems-graph")


def test_the_run_of_a_killed_replica_is_unfinished(servers, visit):
    server = servers.start("serve", *FAST)
    line = [
        "schedule",
        "run",
        "backup",
        "0 0 29 2 *",
        "--ttl",
        "2",
        "--",
        "sh",
        "-c",
        "test -e $0 && sleep 30; touch $0",
    ]
    replica = servers.spawn("replica", QUORATE, "--endpoints", server.url, *line, servers.directory / "has-run")
    until("it has succeeded once", lambda: server.quorate("schedule", "fire", "backup", check=False).returncode == 0)
    server.quorate("schedule", "fire", "backup", "--timeout", "1", check=False)
    page = visit(server, at("/schedules", name="backup"))
    expect(page.get_by_role("row", name="running")).to_be_visible()
    replica.kill()
    expect(page.get_by_role("row", name="unfinished")).to_contain_text(socket.gethostname())
    expect(page.get_by_role("alert")).to_contain_text(f"on {socket.gethostname()} is unfinished")
    check_accessibility(page)
    screenshot(page, "problems-schedule")
    assert "unfinished" in server.quorate("schedule", "status", "backup").stdout
    page.goto("/ui/schedules")
    expect(page.get_by_role("row", name="backup").locator(".badge")).to_have_text("unfinished")


def test_a_failing_partition_has_its_worker_and_its_error(server, visit, connect, name):
    is_broken, group = threading.Event(), connect(server).partitions(name, count=2, worker="web-1")

    def work(partition):
        if partition.index == 1 and is_broken.is_set():
            raise ValueError("no such table")
        if partition.index == 0:
            partition.wait_stopping()

    is_broken.set()
    (worker := threading.Thread(target=group.run, args=[work])).start()
    try:
        page = visit(server, at("/partitions", name=name))
        expect(page.get_by_role("table", name="Partitions")).to_contain_text(re.compile("on web-1: .*no such table"))
        screenshot(page, "problems-partition")
        assert "no such table" in server.quorate("partitions", "status", name).stdout
        until("it is listed", lambda: (name, "partition_failing") in doctor(server))
        is_broken.clear()
        until("it has recovered", lambda: (name, "partition_failing") not in problems(server))
    finally:
        group.stop()
        worker.join()


def age(server, key, **times):
    """Moves times in a queue's record into the past."""
    header, value = api(server, "GET", at("/v1/key", key=key))["value"].split("\n", 1)
    assert json.loads(header).keys() >= times.keys()
    put(server, key, json.dumps(json.loads(header) | times) + "\n" + value)


def write_job(server, name, since, runs):
    schedule = {"id": "1", "when": "1h", "zone": "UTC", "since": since}
    put(server, f"__quorate/once/{name}/schedule", json.dumps(schedule))
    put(server, f"__quorate/once/{name}/replicas/1/1", lease=grant(server))
    for directory, run in runs.items():
        put(server, f"__quorate/once/{name}/{directory}/{run['started']:015}", json.dumps(run))


def test_the_problems_of_jobs_are_in_the_list_the_doctor_and_the_metrics(servers, connect):
    server = servers.start("serve", *FAST)
    client, now = connect(server), int(time.time() * 1000)
    client.queue("dead", max_deliveries=1).put("a")
    client.queue("dead", max_deliveries=1).claim(timeout=TIMEOUT).release(error="no")
    for queue in "backlog", "paused", "fresh":
        client.queue(queue).put("a")
    server.quorate("queue", "pause", "paused")
    for queue in "backlog", "paused":
        [item] = api(server, "GET", at("/v1/queue/items", name=queue))["items"]
        age(server, f"__quorate/queue/{queue}/returned/{item['id']}", put=now - HOUR_MS)
    # An item that has waited for long, and was claimed only now, is no hung job.
    claims = {}
    for queue in "hung", "busy":
        client.queue(queue).put("a")
        [item] = api(server, "GET", at("/v1/queue/items", name=queue))["items"]
        age(server, f"__quorate/queue/{queue}/returned/{item['id']}", put=now - 3 * HOUR_MS)
        claims[queue] = api(server, "POST", "/v1/queue/claim", {"name": queue, "ttl": "10m"})["claim"]["id"]
    age(server, f"__quorate/queue/hung/claimed/{claims['hung']}", since=now - 2 * HOUR_MS)
    done = {"outcome": "succeeded", "started": now, "duration_ms": 5}
    write_job(server, "sound", now - 9 * HOUR_MS, {"done": done})
    write_job(server, "failing", now, {"done": done | {"outcome": "failed", "error": "disk full"}})
    write_job(server, "skipped", now - 9 * HOUR_MS, {"done": done | {"started": now - 3 * HOUR_MS}})
    write_job(server, "stuck", now - 9 * HOUR_MS, {"running": {"started": now - 2 * HOUR_MS, "host": "web-2"}})

    expected = {
        ("dead", "dead_letters"),
        ("backlog", "old_backlog"),
        ("hung", "job_hung"),
        ("failing", "run_failed"),
        ("skipped", "schedule_skipped"),
        ("stuck", "job_hung"),
    }
    until("the doctor names them", lambda: doctor(server) == expected, max_pause=0.5)
    assert problems(server) == expected
    until("the metrics have them", lambda: alerted(server) == expected, max_pause=0.5)
    text = metrics(server)
    assert 'quorate_queue_items{queue="dead",state="dead"} 1\n' in text
    assert re.search(r'quorate_queue_oldest_ready_seconds\{queue="backlog"} 36\d\d\n', text)
    assert re.search(r'quorate_schedule_running_seconds\{schedule="stuck"} 72\d\d\n', text)
    assert server.quorate("doctor", "--strict", check=False).returncode == 10


def test_a_user_sees_only_the_problems_of_its_jobs(secured, name, visit):
    for folder in "own", "other":
        as_root(secured, "put", f"{name}/{folder}/__quorate/queue/mails/dead/1", "secret")
    user = add_user(secured, name, keys=[("read", f"{name}/own/")])
    own = (f"{name}/own/mails", "dead_letters")
    until("it is listed", lambda: problems(secured, user) == {own})
    until("the other is unnamed", lambda: {own, ("", "dead_letters")} <= alerted(secured, user), max_pause=0.5)
    assert f"{name}/other" not in metrics(secured, user) + metrics(secured)
    page = visit(secured, user=user)
    expect(verdict(page)).to_contain_text(f"Queue {name}/own/mails: items have failed")
    page.get_by_role("table", name="Problems").get_by_role("link").click()
    expect(page.get_by_role("table", name="Dead letters")).to_contain_text("secret")
    expect(page.get_by_role("button", name="Retry all")).to_be_disabled()


def test_a_quota_of_requests_is_no_lost_connection(secured, name, visit):
    page = visit(secured, "/cluster", user=add_user(secured, name))
    expect(page.get_by_role("banner")).to_contain_text("Live")
    as_root(secured, "quota", "set", "user", name, "--requests-per-second", "0")
    expect(page.locator(".banner")).to_contain_text(f"Quota of user {name} on requests")
    expect(page.get_by_text("Connection lost")).to_have_count(0)
    expect(page.get_by_role("main")).not_to_contain_text("--requests")
    screenshot(page, "problems-quota")


def test_a_folder_without_the_right_says_so(secured, name, visit):
    as_root(secured, "put", f"{name}/other/key", "value")
    page = visit(
        secured, at("/keys", prefix=f"{name}/other/"), user=add_user(secured, name, keys=[("read", f"{name}/own/")])
    )
    expect(page.get_by_text("You may not read this")).to_be_visible()
    for path, prefix, text in [
        ("keys", f"{name}/", "No key that you may read has this prefix"),
        ("keys", f"{name}/own/", "No key has this prefix"),
        ("queues", f"{name}/other/", "You may not read this"),
        ("locks", f"{name}/other/", "You may not read this"),
    ]:
        page.goto(at(f"/ui/{path}", prefix=prefix))
        expect(page.get_by_text(text)).to_be_visible()
