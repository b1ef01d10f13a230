"""The disk cache with default options: each program gets only what it has seen itself, and only in an outage."""

import json
import random
import shutil
import stat
import time
from typing import NamedTuple

import pytest
import quorate
from servers import TIMEOUT

PASSWORD = "password"
SEED = 2


@pytest.fixture(autouse=True)
def cache(monkeypatch, tmp_path):
    monkeypatch.delenv("QUORATE_CACHE_DIR")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "home"))
    return tmp_path / "home/quorate"


def attempt(read):
    try:
        return read()
    except quorate.QuorateError as error:
        return "outage" if error.code in ("unavailable", "timeout") else error.code


def admitted(client, caller):
    client.admit("shop", caller=caller).release()
    return "admitted"


def observe(server, *, is_up, **options):
    """Runs a program from its start to its end, and returns the instances, the document and a caller's fate."""

    def document():
        with client.config("app.yaml", document=True) as config:
            return config["n"]

    with quorate.Client(server.client, request_timeout=TIMEOUT if is_up else 0.5, **options) as client:
        return (
            attempt(lambda: sorted(instance.address for instance in client.discover("shop").instances)),
            attempt(document),
            attempt(lambda: admitted(client, "web")),
        )


def change(server, number, *login):
    server.quorate("persistent", "add", "shop", f"{server.name}:{number}", "--zone", "ab"[number % 2], *login)
    server.quorate("config", "publish", "-", "--name", "app.yaml", *login, stdin=f"n: {server.name}-{number}")
    callers = {"verified": False, "deny": ["web" if number % 2 else "bot"]}
    server.quorate("policy", "apply", "-", *login, stdin=json.dumps({"service": "shop", "callers": callers}))


class Program(NamedTuple):
    cluster: int
    zone: str
    user: str


@pytest.mark.parametrize("is_named", [False, True])
def test_programs_that_share_a_directory_see_only_what_they_have_seen(servers, cache, tmp_path, is_named):
    clusters = [servers.start("serve", "--bcrypt-cost", 4) for _ in range(2)]
    (password := tmp_path / "password").write_text(PASSWORD)
    login = "--user", "root", "--password-file", password
    for server in clusters:
        change(server, 1)
        server.quorate("role", "add", "guest")
        for user in "root", "guest":
            server.quorate("user", "add", user, stdin=PASSWORD + "\n")
            server.quorate("user", "grant-role", user, user)
        server.quorate("auth", "enable")

    rng, is_up, recalled = random.Random(SEED), [True, True], set()
    programs = [
        Program(*traits) for traits in [(0, "a", "root"), (0, "b", "root"), (0, "b", "guest"), (1, "b", "root")]
    ]
    # A selector changes only the view.
    views, others = {}, {}
    for step in range(2, 32):
        program = rng.choice(programs)
        server, draw = clusters[program.cluster], rng.random()
        if draw < 0.3:
            is_up[program.cluster] = not is_up[program.cluster]
            server.start().wait() if is_up[program.cluster] else server.kill()
        elif draw < 0.6 and is_up[program.cluster]:
            change(server, step, *login)
        options = {"user": program.user, "password": PASSWORD, "selectors": {"shop": f"zone={program.zone}"}}
        view, *rest = observe(server, is_up=is_up[program.cluster], cache_dir=cache if is_named else None, **options)
        if not is_up[program.cluster]:
            assert view == views.get(program, "outage"), (step, program)
            assert rest == others.get(program._replace(zone=""), ["outage"] * 2), (step, program)
            recalled.add((program.user, program in views))
        elif program.user == "root":
            assert all(address.startswith(server.name) for address in view), (step, program)
            views[program], others[program._replace(zone="")] = view, rest
        else:
            assert (view, *rest) == ("permission_denied", "permission_denied", "outage"), step
    assert recalled >= {("root", True), ("guest", False)}
    assert {stat.S_IMODE(path.stat().st_mode) for path in [cache, *cache.iterdir()]} == {0o700, 0o600}


def test_a_server_that_responds_overrules_the_default_cache(servers):
    server = servers.start("serve")
    change(server, 1)
    assert observe(server, is_up=True) == ([f"{server.name}:1"], f"{server.name}-1".encode(), "permission_denied")
    server.kill()
    shutil.rmtree(server.data)
    server.start().wait()
    assert observe(server, is_up=True) == ([], "not_found", "admitted")
    server.kill()
    assert observe(server, is_up=False) == ([], "outage", "admitted")


def test_a_directory_that_cannot_be_written_costs_only_the_cache(servers, cache, caplog):
    server = servers.start("serve")
    change(server, 2)
    cache.parent.write_text("not a directory")
    assert observe(server, is_up=True) == ([f"{server.name}:2"], f"{server.name}-2".encode(), "admitted")
    assert caplog.text.count("cannot write the disk cache") <= 1
    server.kill()
    assert observe(server, is_up=False) == ("outage",) * 3


@pytest.mark.parametrize("is_named", [False, True])
def test_one_dead_endpoint_is_no_outage(servers, cache, is_named):
    server = servers.start("serve")
    endpoints, options = [server.client, servers.address()], {"cache_dir": cache if is_named else None}
    for _ in range(12):
        with quorate.Client(endpoints, request_timeout=TIMEOUT, **options) as client:
            started = time.monotonic()
            # A named directory is also used when a server is slow.
            assert client.discover("shop").freshness.state == "live" or (is_named and time.monotonic() - started > 0.7)
