"""The effects of etcd's flags on a running `quorate etcd`."""

import gzip
import shutil
import socket
import ssl

import pytest
from servers import ETCDCTL, QUORATE, TIMEOUT, fetch, run, until

HTTP2_OPENING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
HTTP2_PING = bytes([0, 0, 8, 6, 0, 0, 0, 0, 0])


def with_flag(server, flag, value):
    server.command[server.command.index(flag) + 1] = str(value)
    return server


def refusal(server):
    assert server.start().process.wait(TIMEOUT) != 0
    return server.output().splitlines()[-1]


def test_http_urls_separate_http_from_grpc(servers):
    http = f"http://{servers.address()}"
    server = servers.member("quorate-etcd", "--listen-client-http-urls", http).start()
    server.until("it is healthy", lambda: fetch(f"{http}/health")[0] == 200)
    server.etcdctl("put", "a", "b")
    assert fetch(f"{http}/v3/kv/range", '{"key": "YQ=="}')[1].count('"value":"Yg=="') == 1
    status, text = server.http("/health")
    assert (status, "--listen-client-http-urls" in text) == (404, True)
    refused = run(ETCDCTL, "--endpoints", http, "get", "a", check=False)
    assert "serves no gRPC" in refused.stderr


def test_a_client_that_ignores_pings_is_disconnected(servers):
    server = servers.start("quorate-etcd", "--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=.1s")
    # The default of `quorate serve` would take 50 s.
    with socket.create_connection(server.client.split(":"), timeout=25) as client:
        client.sendall(HTTP2_OPENING)
        assert HTTP2_PING in b"".join(iter(lambda: client.recv(4096), b""))


def test_a_port_is_shared_only_on_request(servers):
    def can_share(server):
        host, port = server.client.split(":")
        with socket.socket() as other:
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            try:
                other.bind((host, int(port)))
            except OSError:
                return False
            return True

    assert can_share(servers.start("quorate-etcd", "--socket-reuse-port"))
    assert not can_share(servers.start("quorate-etcd"))


@pytest.mark.parametrize("scheme", ["unix", "unixs"])
def test_members_join_and_replicate_over_unix_sockets(servers, scheme):
    def member(number):
        server, url = servers.member("quorate-etcd", "--peer-auto-tls", "--strict-reconfig-check=0"), urls[number]
        server.command += ["--initial-cluster", ",".join(f"m{at + 1}={urls[at]}" for at in range(number + 1))]
        return with_flag(with_flag(server, "--listen-peer-urls", url), "--initial-advertise-peer-urls", url)

    urls = [f"{scheme}://localhost:1", f"{scheme}://second:2"]
    first, second = member(0).start().wait(), member(1)
    first.etcdctl("member", "add", "m2", "--peer-urls", urls[1])
    second.command += ["--initial-cluster-state", "existing"]
    second.start().wait()
    first.etcdctl("put", "a", "b")
    until("it has the key", lambda: second.etcdctl("get", "a", "--consistency=s").stdout == "a\nb\n")
    # The socket's file outlives a crash, but not a shutdown.
    second.kill()
    assert second.start().wait().stop() == 0
    assert not (servers.directory / "second:2").exists()


def test_a_socket_replaces_neither_a_file_nor_a_running_server(servers):
    def on(path):
        return with_flag(servers.member("quorate-etcd"), "--listen-client-urls", f"unix://{path}")

    (servers.directory / "notes").write_text("mine")
    assert "--listen-client-urls" in refusal(on("notes"))
    assert (servers.directory / "notes").read_text() == "mine"
    first = on("taken").start()
    first.until("it is ready", lambda: "ready to serve" in first.output())
    assert "in use" in refusal(on("taken"))
    assert (servers.directory / "taken").is_socket()


def test_client_cert_auth_without_a_ca_file_trusts_the_systems_cas(servers):
    def issue(name, *options):
        cert, key = servers.directory / f"{name}.pem", servers.directory / f"{name}.key"
        new_key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key]
        run("openssl", "req", "-x509", *new_key, "-out", cert, "-subj", f"/CN={name}", *options)
        return cert, key

    ca, ca_key = issue("ca")
    leaf = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
    own, stranger = issue("own", "-CA", ca, "-CAkey", ca_key, *leaf), issue("stranger", *leaf)
    trusted, untrusted = (ssl.create_default_context(cafile=ca) for _ in range(2))
    for context, files in (trusted, own), (untrusted, stranger):
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(*files)
    flags = ["--cert-file", own[0], "--key-file", own[1], "--client-cert-auth"]
    server = servers.start("quorate-etcd", *flags, context=trusted, env={"SSL_CERT_FILE": str(ca)})
    assert server.http("/health", context=untrusted)[0] is None
    assert "accepts the certificates of every CA" in server.output()


def test_the_log_lives_in_the_wal_directory(servers):
    disk = servers.directory / "disk"
    server = servers.start("quorate-etcd", "--wal-dir", disk)
    server.etcdctl("put", "a", "b")
    server.kill()
    assert list(disk.glob("quorate-*/*.wal"))
    disk = disk.rename(servers.directory / "moved")
    assert "mount its volume or check --wal-dir" in refusal(server)
    assert "is missing; mount its volume" in refusal(with_flag(server, "--wal-dir", ""))
    with_flag(server, "--wal-dir", disk).start().wait().kill()
    with_flag(server, "--wal-dir", "").start().wait()
    assert server.etcdctl("get", "a").stdout == "a\nb\n"
    server.kill()
    shutil.rmtree(server.data)
    assert "holds an earlier one" in refusal(with_flag(server, "--wal-dir", disk))


def test_an_existing_log_stays_where_it_is(servers):
    server = servers.start("quorate-etcd")
    server.etcdctl("put", "a", "b")
    server.kill()
    server.command += ["--wal-dir", "disk"]
    assert server.start().wait().etcdctl("get", "a").stdout == "a\nb\n"
    assert "ignoring --wal-dir" in server.output()


def test_log_files_are_rotated_compressed_and_deleted(servers):
    server = servers.member("quorate-etcd", "--enable-log-rotation", "--log-outputs=m1/etcd.log")
    server.command += ["--log-rotation-config-json", '{"MaxSize": 1, "maxbackups": 2, "compress": true}']
    server.data.mkdir()
    log, full = server.data / "etcd.log", b"." * 2**20
    log.write_bytes(full)
    for day in "12":
        (server.data / f"etcd-2020-01-0{day}T00-00-00.000.log").write_text(day)
    server.start().until("it logs", lambda: log.exists() and "ready to serve" in log.read_text())

    def backups():
        files = sorted(server.data.glob("etcd-*"))
        return [file.suffix for file in files] == [".gz", ".gz"] and files

    assert [gzip.decompress(file.read_bytes()) for file in until("two backups are left", backups)] == [b"2", full]
    assert server.output() == ""


def test_bootstrap_flags_count_only_on_the_first_start(servers):
    server = servers.member("quorate-etcd", "--initial-cluster-state", "existing", "--initial-cluster", "")
    assert "--initial-cluster-state is 'existing'" in refusal(server)
    assert not server.data.exists()
    with_flag(server, "--initial-cluster-state", "new").start().wait().etcdctl("put", "a", "b")
    for state, members in ("existing", ""), ("new", "nonsense"), ("new", "other=http://127.0.0.1:1"):
        server.kill()
        with_flag(with_flag(server, "--initial-cluster-state", state), "--initial-cluster", members).start().wait()
        assert server.etcdctl("get", "a").stdout == "a\nb\n"
    assert server.output().count("ignoring the bootstrap flags") == 3


@pytest.mark.parametrize(
    ("flag", "variables", "text", "named"),
    [
        ("--experimental-watch-progress-notify-interval=soon", {}, "", "for --experimental-watch-progress-notify"),
        ("--heartbeat-interval=500", {"ETCD_ELECTION_TIMEOUT": "600"}, "", "ETCD_ELECTION_TIMEOUT must be at least"),
        ("--feature-gates=Unknown=true", {}, "", "for --feature-gates: there is no feature gate 'Unknown'"),
        ("--tls-min-version=TLS1.1", {}, "", "for --tls-min-version"),
        ("--name=a", {"ETCD_PRE_VOTE": "perhaps"}, "", "'perhaps' for ETCD_PRE_VOTE"),
        ("--config-file=c.yml", {}, "peer-transport-security: {auto-tls: 2}", "'peer-transport-security.auto-tls'"),
        ("--config-file=c.yml", {}, "discovery-config: {token: t}", "'discovery-config.client.endpoints' and"),
    ],
)
def test_an_error_names_what_the_user_gave(tmp_path, flag, variables, text, named):
    (tmp_path / "c.yml").write_text(text)
    done = run(QUORATE, "etcd", flag, env=variables, cwd=tmp_path, check=False)
    assert (done.returncode, named in done.stderr) == (2, True), done.stderr


@pytest.mark.parametrize("flag", ["--listen-metrics-urls", "--listen-client-http-urls"])
def test_an_address_in_use_fails_the_start(servers, flag):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        assert flag in refusal(servers.member("quorate-etcd", flag, f"http://127.0.0.1:{taken.getsockname()[1]}"))


@pytest.mark.parametrize(
    "flags", ["--auth-token=jwt,sign-method=RS256,priv-key=missing", "--peer-cert-file=missing --peer-key-file=missing"]
)
def test_a_missing_key_fails_the_start_without_tls_too(servers, flags):
    assert "missing" in refusal(servers.member("quorate-etcd", *flags.split()))


def test_an_error_in_a_file_names_the_line_of_a_no_break_space(tmp_path):
    path = tmp_path / "etcd.yml"
    path.write_text("# Copied from a page\nname:\N{NO-BREAK SPACE}one\n")
    assert (
        "line 2 has a no-break space" in run(QUORATE, "etcd", "--config-file", path, check=False, cwd=tmp_path).stderr
    )


def test_an_alias_inside_its_own_anchor_is_rejected_in_a_file(tmp_path):
    (path := tmp_path / "etcd.yml").write_text("data-dir: /dev/null/a\nunused: &b [*b]\n")
    said = run(QUORATE, "etcd", "--config-file", path, check=False).stderr
    assert "line 2: an alias is inside its own anchor" in said
