"""The v2 API with users, roles and TLS."""

import ssl
from pathlib import Path

from servers import run
from v2 import Keys, index_of


def enable_auth(server, *flags):
    for command in [
        "user add root:rootpw",
        "user grant-role root root",
        "user add app:apppw",
        "role add app",
        "user grant-role app app",
        "role grant-permission app readwrite /app/ --prefix",
        "role grant-permission app readwrite /file",
        "role grant-permission app read /shared/ --prefix",
        "auth enable",
    ]:
        server.etcdctl(*flags, *command.split())


def test_permissions_are_those_of_the_same_keys_in_v3(servers):
    server = servers.start("serve", "--enable-v2", "--bcrypt-cost", 4)
    enable_auth(server)
    root, app = Keys(server, "root:rootpw"), Keys(server, "app:apppw")
    for stranger in (Keys(server), Keys(server, "app:wrong"), Keys(server, "nobody:apppw")):
        for reply in (stranger.get("/app"), stranger.put("/app/k"), stranger.get("/app", wait="true")):
            assert (reply.status, reply.body["errorCode"]) == (401, 110)
    assert server.http("/v2/members")[0] == server.http("/v2/stats/self")[0] == 401

    # The prefix /app/ covers the directory /app, but not a file of that name; the key /file is the reverse.
    events = app.stream("/app", recursive="true")
    root.put("/app", value="secret")
    root.put("/file/inner", value="secret")
    root.put("/shared/k", value="v")
    for reply in [
        app.get("/app"),
        app.put("/app", dir="true"),
        app.put("/app", prevValue="guess"),
        app.delete("/app"),
        app.get("/file"),
        app.post("/file"),
        app.delete("/file", recursive="true"),
        app.get("/"),
        app.get("/", wait="true", recursive="true"),
        app.put("/app/../other"),
        app.put("/shared/k"),
    ]:
        assert reply.status == 401, reply
    root.delete("/app")
    root.delete("/file", recursive="true")
    first = app.put("/app/k", value="v")
    assert index_of(next(events)) == first.index
    allowed = [app.post("/app"), app.get("/app"), app.put("/file"), app.get("/shared", recursive="true")]
    assert [reply.status for reply in allowed] == [201, 200, 201, 200]
    next(events)

    server.etcdctl("--user", "root:rootpw", *["role", "revoke-permission", "app", "/app/", "--prefix"])
    root.put("/app/k", value="secret")
    assert list(events) == []
    server.etcdctl("--user", "root:rootpw", "user", "passwd", "app", "--interactive=false", stdin="new\n")
    assert [keys.get("/file").status for keys in (app, Keys(server, "app:new"))] == [401, 200]


def test_bcrypt_runs_once_for_a_password(servers):
    server = servers.start("serve", "--enable-v2", "--bcrypt-cost", 11)
    enable_auth(server)
    app = Keys(server, "app:apppw")

    def cpu_ticks(requests):
        def used():
            return sum(map(int, Path(f"/proc/{server.process.pid}/stat").read_text().split()[13:15]))

        before = used()
        assert {app.get("/file").status for _ in range(requests)} == {404}
        return used() - before

    first = cpu_ticks(1)
    assert cpu_ticks(40) < 10 * first


def test_a_certificate_is_a_login_and_discovery_can_use_tls_with_either(servers):
    def issue(name, *options):
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/CN={name}"]
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run("openssl", "req", "-x509", *key, *files, *options, cwd=servers.directory)
        return servers.directory / f"{name}.crt", servers.directory / f"{name}.key"

    ca, _ = issue("ca", "-addext", "keyUsage=keyCertSign")
    leaf = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    own, (cert, key) = issue("server", *leaf, "-addext", "subjectAltName=IP:127.0.0.1"), issue("app", *leaf)
    context = ssl.create_default_context(cafile=ca)
    context.load_cert_chain(cert, key)
    tls = ["--cert-file", own[0], "--key-file", own[1], "--trusted-ca-file", ca, "--client-cert-auth"]
    server = servers.start("serve", "--enable-v2", "--bcrypt-cost", 4, *tls, context=context)
    enable_auth(server, "--cacert", ca, "--cert", cert, "--key", key)
    app, root = Keys(server, context=context), Keys(server, "root:rootpw", context)
    assert [app.put("/app/k").status, app.put("/other").status, root.put("/other").status] == [201, 401, 201]

    (servers.directory / "password").write_text("rootpw\n")
    login = ["--discovery-user", "root", "--discovery-password-file", servers.directory / "password"]
    tls = ["--discovery-cacert", ca, "--discovery-cert", cert, "--discovery-key", key]
    for token, flags in [("/app/token", []), ("/token", login)]:
        root.put(f"{token}/_config/size", value=1)
        servers.start("serve", "--discovery", f"{server.url}/v2/keys{token}", *tls, *flags)
    denied = run(*servers.member("serve", "--discovery", f"{server.url}/v2/keys/token", *tls).command, check=False)
    assert "--discovery-user" in denied.stderr


def test_a_page_cannot_write_through_dns_rebinding(servers):
    server = servers.start("serve", "--enable-v2")
    rebound = {"Origin": "http://evil.example:2379", "Host": "evil.example:2379"}
    assert server.http("/v2/keys/k", b"value=v", method="PUT", headers=rebound)[0] == 421
    assert server.http("/v2/keys/k", headers={"Host": "etcd"})[0] == 404
