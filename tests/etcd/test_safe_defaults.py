"""A server refuses settings that would expose it, and stops when it has lost its standing."""

import json
import os
import shutil
import urllib.request

import pytest
from edge_support import FLAGS, PASSWORD, Edge, as_root, edge, enable_auth
from servers import QUORATE, TIMEOUT, fetch, run, until

BROWSER = {"User-Agent": "Mozilla/5.0 Firefox/130.0"}


def exposed(servers):
    return servers.address().replace("127.0.0.1", "0.0.0.0")


def refusal(server):
    """The last words of a server that must not start."""
    assert server.start().process.wait(TIMEOUT) == 2, server.output()
    assert not server.ready_file.exists()
    return server.output().splitlines()[-1]


def restart(server, *flags):
    server.stop()
    server.command += map(str, flags)
    return server


@pytest.mark.parametrize("port", ["client", "peer", "dns", "consul", "eureka"])
def test_an_open_port_beyond_loopback_needs_insecure(servers, port):
    address = exposed(servers)
    server = servers.member("serve", f"--listen-{port}", address)
    assert address in refusal(server) and "--insecure" in server.output()
    assert not server.data.exists(), "the directory could no longer take --secure"
    server.env["QUORATE_INSECURE"] = "true"
    server.start().wait(quorum=False)


def test_an_exposed_member_needs_authentication_and_keeps_it(servers, tmp_path):
    server = restart(servers.start("serve", *FLAGS), "--listen-consul", exposed(servers))
    assert "auth enable" in refusal(server)
    del server.command[-2:]
    enable_auth(server.start().wait(), tmp_path)
    restart(server, "--listen-consul", exposed(servers)).start().wait()
    assert "--insecure" in as_root(server, "auth disable", check=False).stderr
    assert server.quorate("put", "key", "value", check=False).returncode != 0
    assert "peer port" in refusal(restart(server, "--listen-peer", exposed(servers)))


def test_exposed_servers_exit_when_another_member_disables_authentication(servers, tmp_path):
    first, second = servers.cluster("serve", 2, *FLAGS)
    assert "--insecure" in refusal(Edge(servers, first, "--listen-dns", exposed(servers)))
    login = enable_auth(first, tmp_path)
    others = [restart(second, "--listen-consul", exposed(servers)).start().wait()]
    others += [edge(servers, first, *login, "--listen-dns", exposed(servers))]
    as_root(first, "auth disable", check=False)
    assert [server.process.wait(TIMEOUT) for server in others] == [2, 2]


def test_under_etcds_flags_only_an_http_url_is_a_choice(servers):
    def member(scheme):
        server = servers.member("quorate-etcd", "--auto-tls")
        server.command += ["--listen-client-urls", f"{scheme}://{server.client.replace('127.0.0.1', '0.0.0.0')}"]
        return server

    member("http").start().wait()
    encrypted = member("https")
    assert "QUORATE_INSECURE" in refusal(encrypted)
    encrypted.env["QUORATE_INSECURE"] = "true"
    encrypted.start().until("it serves", lambda: "ready to serve" in encrypted.output())


def test_only_a_new_directory_becomes_secure_by_the_packages_setting(servers):
    new = servers.member("serve", "--secure-if-new").start().wait(quorum=False)
    assert (new.data / "root.pem").exists()
    old = restart(servers.start("serve"), "--secure-if-new").start().wait()
    declined = servers.start("serve", "--secure-if-new", "--insecure")
    for server in old, declined:
        server.quorate("put", "key", "value")


def test_backups_that_would_give_root_need_a_choice(servers, tmp_path):
    backups = "--backup-to", tmp_path / "backups"
    assert "--backup-encrypt-to" in refusal(servers.member("serve", "--secure", "--insecure", *backups))
    server = servers.start("serve", *FLAGS, *backups)
    server.quorate("user", "add", "root", stdin=f"{PASSWORD}\n")
    assert "--backup-unencrypted" in server.quorate("auth", "enable", check=False).stderr
    restart(server, "--backup-unencrypted").start().wait().quorate("auth", "enable")
    server.command.pop()
    assert "--backup-encrypt-to" in refusal(restart(server))


@pytest.mark.parametrize("part", ["", "wal", "store"])
def test_a_server_exits_when_its_files_are_deleted(servers, part):
    server = servers.start("serve")
    shutil.rmtree(server.data / part)
    assert server.process.wait(TIMEOUT) == 5
    assert "deleted or moved" in server.output()


def test_a_log_that_is_lost_before_the_first_checkpoint_is_noticed(servers):
    server = servers.start("serve")
    server.quorate("put", "key", "value")
    server.kill()
    shutil.rmtree(server.data / "wal")
    assert server.start().process.wait(TIMEOUT) in (4, 5)


@pytest.mark.parametrize("flags", [[], ["--insecure"]])
def test_a_page_under_a_foreign_name_reaches_no_api(servers, flags):
    consul, agent = servers.address(), servers.address()
    server = servers.start("serve", "--enable-v2", "--listen-consul", consul, *flags)
    node = edge(servers, server, "--listen-consul", agent, *flags)
    urls = [f"{one.url}{path}" for one in (server, node) for path in ("/v1/services", "/v2/keys", "/metrics")]
    for url in [*urls, *(f"http://{address}/v1/catalog/services" for address in (consul, agent))]:
        assert fetch(url, headers=BROWSER | {"Host": "localhost"})[0] == 200
        foreign = {"Host": "elsewhere.example"}
        assert fetch(url, headers=BROWSER | foreign)[0] == 421
        assert fetch(url, headers=BROWSER | foreign | {"Content-Type": "application/grpc"})[0] == 421
        # Firefox lets a page choose its user agent.
        assert fetch(url, headers=foreign)[0] == (200 if flags else 421)


def test_a_logout_ends_its_token_and_streams_everywhere(servers, tmp_path):
    members = servers.cluster("serve", 2, *FLAGS)
    node = edge(servers, members[0], *enable_auth(members[0], tmp_path))
    credentials = json.dumps({"user": "root", "password": PASSWORD, "cookie": True}).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def log_in():
        request = urllib.request.Request(f"{members[0].url}/v1/login", credentials, {"X-Forwarded-Proto": "https"})
        with opener.open(request) as response:
            cookie, *attributes = response.headers["Set-Cookie"].split("; ")
        assert "Secure" in attributes
        return cookie, {"Authorization": cookie.partition("=")[2]}

    def statuses(token):
        return {server.http("/v1/services", headers=token)[0] for server in [*members, node]}

    (cookie, ended), (_, kept) = log_in(), log_in()
    until("all accept the token", lambda: statuses(ended) == {200})
    events = urllib.request.Request(f"{members[1].url}/v1/services/web/events", headers=ended)
    with opener.open(events, timeout=TIMEOUT) as stream:
        assert node.http("/v1/logout", method="POST", headers={"Cookie": cookie})[0] == 200
        stream.read()
    until("all reject the token", lambda: statuses(ended) == {401})
    restart(members[1]).start().wait()
    assert members[1].http("/v1/services", headers=ended)[0] == 401
    until("the other login works", lambda: statuses(kept) == {200})


def test_consuls_keys_reject_a_namespace(servers):
    consul = servers.address()
    servers.start("serve", "--listen-consul", consul)
    operation = {"Verb": "set", "Key": "a", "Value": "Yg=="}
    for namespace, status in ("default", 200), ("staging", 400):
        assert fetch(f"http://{consul}/v1/kv/a?ns={namespace}", "b", "PUT")[0] == status
        assert fetch(f"http://{consul}/v1/kv/a", headers={"X-Consul-Namespace": namespace})[0] == status
        body = json.dumps([{"KV": operation | {"Namespace": namespace}}])
        assert fetch(f"http://{consul}/v1/txn", body, "PUT")[0] == status


def test_a_mirror_does_not_open_protected_data(servers, tmp_path):
    source, destination = servers.start("serve", *FLAGS), servers.start("serve")
    source.quorate("put", "password", "secret")
    enable_auth(source, tmp_path)
    mirror = [QUORATE, "mirror", "--once", "--from", source.client, "--from-user", "root", "--to", destination.client]
    env = os.environ | {"QUORATE_FROM_PASSWORD": PASSWORD}
    assert "--insecure" in run(*mirror, env=env, check=False).stderr
    assert destination.quorate("get", "password", check=False).returncode == 6
    run(*mirror, "--insecure", env=env)
    assert destination.quorate("get", "password").stdout == "secret\n"
