"""Logins by OpenID Connect and with service account tokens, against a small issuer. `make verify` has real ones."""

import base64
import hashlib
import hmac
import json
import os
import re
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote_plus

import pytest
import quorate
from issuer import (
    REDIRECT,
    ROOT_PASSWORD,
    SECRET,
    Issuer,
    Key,
    as_root,
    b64,
    call,
    grant_of,
    person,
    redirect_of,
    set_up,
    sign_in,
)
from servers import QUORATE, TIMEOUT, fetch, run, until

CHEAP = ("--bcrypt-cost", "4")


@pytest.fixture(scope="module")
def issuer(module_servers):
    return Issuer(module_servers)


@pytest.fixture(scope="module")
def server(module_servers, issuer):
    return set_up(module_servers.start("serve", *CHEAP, *issuer.flags))


def session(server, issuer, *who, **claims):
    issuer.person = person(*who, **claims)
    status, response = sign_in(server)
    assert status == 200, response
    return response["token"]


def with_token(server, token, *arguments, **options):
    return server.quorate(
        *arguments, "--request-timeout", TIMEOUT, env=os.environ | {"QUORATE_TOKEN": token}, **options
    )


def log_in(server, password, user="shop"):
    return call(server, "/v1/login", {"user": user, "password": password})


def users(server):
    return as_root(server, "user", "list").stdout


def findings(server):
    """What `quorate doctor` says about issuers, by code."""
    found = json.loads(as_root(server, "doctor", "--output", "json", check=False).stdout)
    return {one["code"]: one["problem"] for one in found if one["code"].startswith(("issuer", "sso"))}


def test_groups_give_roles_and_the_person_is_named(server, issuer):
    token = session(server, issuer, "ann", "dev", "unmapped")
    me = call(server, "/v1/me", token=token)[1]
    assert (me["user"], me["roles"], me["root"]) == ("sso:ann@example.com", ["dev"], False)
    with_token(server, token, "put", "dev/a", "1")
    assert "permission denied" in with_token(server, token, "put", "other", "1", check=False).stderr

    as_root(server, "quota", "set", "user", me["user"], "--leases", "1")
    with_token(server, token, "lease", "grant", "600")
    assert me["user"] in with_token(server, token, "lease", "grant", "600", check=False).stderr

    as_root(server, "sso", "map", "admins", "root")
    with_token(server, session(server, issuer, "boss", groups="admins"), "role", "add", "by-boss")
    audit = {(one["user"], one["action"]) for one in json.loads(as_root(server, "audit", "--output", "json").stdout)}
    assert ("sso:boss@example.com", "add role by-boss") in audit
    assert ("sso:ann@example.com", "set the groups of user sso:ann@example.com to [dev]") in audit
    assert ("root", "bind user shop to service account prod/shop") in audit
    assert token not in server.output() and SECRET not in server.output()


def test_commands_show_where_a_role_comes_from(server, issuer):
    user, token = "sso:dee@example.com", session(server, issuer, "dee", "dev")
    listed = json.loads(as_root(server, "sso", "list", "--output", "json").stdout)
    assert {"kind": "group", "name": "dev", "user": "sso-group:dev", "roles": ["dev"]} in listed
    assert listed[-1] == {"kind": "service_account", "name": "prod/shop", "user": "shop", "roles": ["service/shop"]}
    assert user not in str(listed)
    assert "Service account: prod/shop\n" in as_root(server, "user", "get", "shop").stdout
    own = json.loads(with_token(server, token, "user", "get", user, "--output", "json").stdout)
    assert own == {"user": user, "roles": ["dev"], "groups": ["dev"]}
    assert "permission denied" in with_token(server, token, "sso", "list", check=False).stderr

    for group, role in ("dve", "dev"), ("dev", "dve"):
        assert "is not mapped to the role" in as_root(server, "sso", "unmap", group, role, check=False).stderr
    assert 'through its group "dev"' in as_root(server, "user", "revoke-role", user, "dev", check=False).stderr
    as_root(server, "user", "grant-role", user, "dev")
    assert "still has the role" in as_root(server, "user", "revoke-role", user, "dev").stderr


def test_a_person_gets_the_user_that_root_has_prepared(server, issuer):
    user = "sso:new@example.com"
    assert "add --no-password" in as_root(server, "user", "add", user, check=False).stderr
    as_root(server, "user", "add", user, "--no-password")
    issuer.person = person("new")
    assert "reports no groups" in sign_in(server)[1]["message"]
    as_root(server, "user", "grant-role", user, "dev")
    assert call(server, "/v1/me", token=session(server, issuer, "new"))[1]["roles"] == ["dev"]
    issuer.person = person("new", "dev", sub="somebody-else")
    assert "is not this person's" in sign_in(server)[1]["message"]


@pytest.mark.parametrize(
    ("claims", "status", "message"),
    [
        ({"iss": "https://other.example.com"}, 401, "does not name the issuer"),
        ({"iss": None}, 401, 'no valid claim "iss"'),
        ({"aud": "other"}, 401, "not for the audience"),
        ({"aud": None}, 401, 'no valid claim "aud"'),
        ({"aud": ["quorate", "other"], "azp": "other"}, 401, "another client"),
        ({"exp": int(time.time()) - 1}, 401, "has expired"),
        ({"exp": None}, 401, 'no valid claim "exp"'),
        ({"nbf": int(time.time()) + 3000}, 401, "not valid yet"),
        ({"nonce": "other"}, 401, "nonce"),
        ({"nonce": None}, 401, "nonce"),
        ({"sub": None}, 401, 'no valid claim "sub"'),
        ({"email": None}, 401, 'no claim "email"'),
        ({"email_verified": False}, 401, "not verified"),
        ({"email": "eve\n"}, 400, "control characters"),
        ({"groups": ["unmapped", "root", "dev\ndev", 7]}, 403, "has no role"),
        ({"groups": ["Dev"]}, 403, 'its groups, ["Dev"];'),
    ],
)
def test_a_wrong_id_token_adds_no_user(server, issuer, claims, status, message):
    issuer.person = person("eve", "dev") | claims
    actual, response = sign_in(server)
    assert (actual, message in response["message"]) == (status, True), response
    assert "eve" not in users(server)


def test_claims_that_the_token_lacks_come_from_user_info(server, issuer, monkeypatch):
    def attempt(info, **claims):
        monkeypatch.setattr(issuer, "info", info)
        issuer.person = {"sub": "id-uma"} | claims
        return sign_in(server)[1]

    uma = person("uma", "dev")
    issuer.hiccups = {"/token_endpoint", "/userinfo_endpoint"}
    assert attempt(uma)["user"] == "sso:uma@example.com" and not issuer.hiccups
    assert attempt(uma | {"email": "other"}, email=uma["email"])["user"] == "sso:uma@example.com"
    assert "ID token's subject" in attempt(uma | {"sub": "other"})["message"]
    assert "not verified" in attempt(uma | {"email_verified": False}, email_verified=True)["message"]
    assert "has no role" in attempt(uma, groups=[])["message"]


def test_unknown_groups_admit_nobody_and_end_no_session(server, issuer, monkeypatch):
    token = session(server, issuer, "vic", "dev")
    monkeypatch.setattr(issuer, "info", None)
    for claims, cause in ({"_claim_names": {"groups": "src1"}}, "app roles"), ({}, "insufficient_scope"):
        issuer.person = person("vic", groups=None, **claims)
        assert cause in sign_in(server)[1]["message"]
        assert call(server, "/v1/me", token=token)[1]["roles"] == ["dev"]
    as_root(server, "user", "grant-role", "sso:vic@example.com", "service/shop")
    assert call(server, "/v1/me", token=sign_in(server)[1]["token"])[1]["roles"] == ["service/shop"]


def test_a_verified_email_address_can_be_required(servers):
    issuer = Issuer(servers)
    server = set_up(servers.start("serve", *CHEAP, *issuer.flags, "--oidc-require-verified-email"))
    for claims, info, status in [
        ({}, {}, 401),
        ({"xms_edov": False}, {}, 401),
        ({}, {"email": "other", "email_verified": True}, 401),
        ({}, person("ann", email_verified=True), 200),
        ({"xms_edov": True}, {}, 200),
    ]:
        issuer.person, issuer.info = person("ann", "dev", **claims), info
        assert sign_in(server)[0] == status, (claims, info)


def test_a_code_works_once_and_only_with_its_verifier(server, issuer):
    issuer.person = person("ann", "dev")
    grants = [grant_of(call(server, "/v1/login/sso/begin", {"redirect_uri": REDIRECT})[1]) for _ in range(2)]
    attempts = grants[0] | {"verifier": grants[1]["verifier"]}, grants[1], grants[1]
    assert [call(server, "/v1/login/sso/finish", grant)[0] for grant in attempts] == [401, 200, 401]


def test_nobody_becomes_another_user(server, issuer):
    assert call(server, "/v1/me", token=session(server, issuer, "r", "dev", email="root"))[1]["root"] is False
    as_root(server, "user", "add", "sso:local@example.com", "--no-password")
    as_root(server, "user", "passwd", "sso:local@example.com", stdin="secret")
    session(server, issuer, "cy", "dev")
    for other in person("local", "dev"), person("cy", "dev", sub="somebody-else"):
        issuer.person = other
        assert "is not this person's" in sign_in(server)[1]["message"]

    # A local user with a group's name is no group, and a group or a person has no password.
    as_root(server, "user", "add", "sso-group:local", "--no-password")
    as_root(server, "user", "grant-role", "sso-group:local", "root")
    assert "is not a group" in as_root(server, "sso", "map", "local", "dev", check=False).stderr
    assert "local" not in as_root(server, "sso", "list").stdout
    issuer.person = person("eve", "local")
    assert sign_in(server)[0] == 403
    for user in "sso-group:dev", "sso:cy@example.com", "root":
        assert {log_in(server, password, user)[0] for password in ("", "$group$", issuer.account_token())} == {401}
    assert "only with a password" in as_root(server, "sso", "bind", "root", "prod/shop", check=False).stderr
    assert "NAMESPACE/NAME" in as_root(server, "sso", "bind", "shop", "prod:shop", check=False).stderr


@pytest.mark.parametrize("loss", ["sso unmap NAME NAME", "role delete NAME", "user delete sso-group:NAME", "leave"])
def test_a_lost_role_ends_streams_and_removes_instances(servers, server, issuer, loss):
    name = loss.split()[0] + "-team"
    for line in "role add NAME", "role grant-permission NAME readwrite NAME", "role grant-service NAME register NAME":
        as_root(server, *line.replace("NAME", name).split())
    as_root(server, "sso", "map", name, name)
    token = session(server, issuer, name, name)
    instance = f"/v1/services/{name}/instances/127.0.0.1:1"
    assert call(server, instance, {"ttl": "10m"}, token, "PUT")[0] == 200
    watch = servers.spawn("watch", QUORATE, "watch", name, "--endpoints", server.url, env={"QUORATE_TOKEN": token})
    watch.until("it watches", lambda: with_token(server, token, "put", name, "seen") and "seen" in watch.output())

    if loss == "leave":
        issuer.person = person(name)
        assert sign_in(server)[0] == 403
    else:
        as_root(server, *loss.replace("NAME", name).split())
    assert watch.process.wait(TIMEOUT) != 0
    assert with_token(server, token, "put", name, "late", check=False).returncode != 0
    root = log_in(server, ROOT_PASSWORD, "root")[1]["token"]
    until("the instance is gone", lambda: call(server, instance, token=root)[0] == 404)


def test_only_the_bound_account_logs_in(server, issuer):
    token = log_in(server, issuer.account_token())[1]["token"]
    assert call(server, "/v1/me", token=token)[1]["user"] == "shop"
    assert log_in(server, issuer.account_token(exp=int(time.time()) + 200))[1]["ttl_ms"] <= 200_000
    basic = base64.b64encode(f"shop:{issuer.account_token()}".encode()).decode()
    assert server.http("/v1/prometheus/targets", headers={"Authorization": f"Basic {basic}"})[0] == 200
    for wrong, why in [
        (issuer.account_token("prod:cart"), "not bound"),
        (issuer.account_token("test:shop"), "not bound"),
        (issuer.account_token(aud=["https://kubernetes.default.svc"]), "audience"),
        (issuer.account_token(exp=int(time.time()) - 1), "expired"),
    ]:
        assert why in log_in(server, wrong)[1]["message"]

    key, claims = issuer.keys[0], issuer.account_token().split(".")[1]
    unsigned, symmetric = (
        f"{b64(json.dumps({'alg': alg, 'kid': key.id}).encode())}.{claims}" for alg in ("none", "HS256")
    )
    mac = hmac.digest(base64.urlsafe_b64decode(key.jwk["n"] + "=="), symmetric.encode(), hashlib.sha256)
    stranger = Key(issuer.directory)
    stranger.id = key.id
    for forged in f"{unsigned}.", f"{symmetric}.{b64(mac)}", issuer.account_token(key=stranger), "a.b.c":
        assert log_in(server, forged) == log_in(server, "wrong", "root")

    as_root(server, "sso", "bind", "shop", "prod/shop")
    assert call(server, "/v1/me", token=token)[0] == 401


def test_keys_rotate_outlast_an_outage_and_are_fetched_at_a_bounded_rate(servers):
    issuer = Issuer(servers)
    issuer.is_down = True
    server = set_up(servers.start("serve", *CHEAP, *issuer.flags))
    old = issuer.account_token()
    assert log_in(server, old)[0] == 503
    assert "HTTP status 503" in findings(server)["issuer_unavailable"]
    issuer.is_down, issuer.keys = False, [Key(servers.directory, kind) for kind in ("ES256", "EdDSA")] + issuer.keys
    assert [log_in(server, issuer.account_token(key=key))[0] for key in issuer.keys] == [200] * 3

    issuer.keys = [Key(servers.directory)]
    assert log_in(server, issuer.account_token())[0] == 200

    before, began = issuer.key_fetches, time.monotonic()
    with ThreadPoolExecutor(20) as pool:
        assert 200 not in set(pool.map(lambda _: log_in(server, old)[0], range(20)))
    assert issuer.key_fetches - before <= 1 + time.monotonic() - began

    issuer.is_down = True
    assert log_in(server, old)[0] == 503
    assert log_in(server, issuer.account_token())[0] == 200

    until("the keys are saved", lambda: issuer.keys[0].id in (server.data / "SERVICE_ACCOUNT_KEYS").read_text())
    server.kill()
    server.start().wait()
    saved = issuer.account_token()
    assert log_in(server, saved)[0] == 200
    assert "HTTP status 503" in findings(server)["issuer_keys_stale"]

    # A key that was withdrawn while the member was down.
    server.kill()
    issuer.is_down, issuer.keys = False, [Key(servers.directory, "ES256")]
    server.start().wait()
    until("the key is rejected", lambda: log_in(server, saved)[0] == 401)


def test_doctor_finds_a_wrong_client_secret(server, issuer):
    file = issuer.directory / "client-secret"
    issuer.person = person("ann", "dev")
    try:
        for content, why in ("wrong", "rejects the client's ID or secret"), ("x" * 20_000, "larger than 4 KiB"):
            file.write_text(content)
            status, response = sign_in(server)
            assert status != 200 and str(file) not in response["message"]
            assert why in findings(server)["sso_login_failed"]
    finally:
        file.write_text(SECRET, encoding="utf-16")
    session(server, issuer, "ann", "dev")
    assert findings(server) == {}


def test_a_standby_has_the_logins_of_its_snapshot_and_takes_new_ones(servers, server, issuer):
    session(server, issuer, "ann", "dev")
    snapshot, data = servers.directory / "source.db", servers.directory / "standby.data"
    as_root(server, "snapshot", "save", snapshot)
    run(QUORATE, "snapshot", "restore", snapshot, "--standby", "--data-dir", data)
    standby = servers.member("serve", data=data).start().wait()
    assert set(findings(standby)) == {"issuer_missing"}
    standby.stop()
    standby.command += map(str, issuer.flags)
    standby.start().wait()

    for line in "sso map late dev", "user add-service cart --no-password", "sso bind cart prod/cart":
        as_root(standby, *line.split())
    early = session(standby, issuer, "early", "late")
    as_root(standby, "standby", "promote")
    for token in early, session(standby, issuer, "ann", "dev"), session(standby, issuer, "later", "late"):
        with_token(standby, token, "put", "dev/a", "1")
    for user in "shop", "cart":
        assert log_in(standby, issuer.account_token(f"prod:{user}"), user)[0] == 200


def test_sessions_end_and_the_sdk_follows_a_rotated_token(servers, issuer):
    jwt = f"jwt,sign-method=RS256,priv-key={issuer.keys[0].file}"
    flags = "--oidc-session-ttl", "2s", "--auth-token", jwt, "--oidc-groups-claim", "realm.roles"
    server = set_up(servers.start("serve", *CHEAP, *issuer.flags, *flags))
    token = session(server, issuer, "ann", realm={"roles": ["dev"]})
    watch = servers.spawn("watch", QUORATE, "watch", "dev/a", "--endpoints", server.url, env={"QUORATE_TOKEN": token})
    (file := servers.directory / "token").write_text(issuer.account_token())
    as_root(server, "user", "grant-role", "shop", "dev")
    with quorate.Client([server.client], user="shop", password_file=file, request_timeout=TIMEOUT) as client:
        client.put("dev/a", "1")
        until("the session has ended, although it is in use", lambda: call(server, "/v1/me", token=token)[0] == 401)
        assert watch.process.wait(TIMEOUT) != 0
        file.write_text(issuer.account_token("prod:next"))
        as_root(server, "sso", "bind", "shop", "prod/next")
        until("the new token is used", lambda: client.put("dev/a", "2") or True, ignoring=quorate.QuorateError)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--oidc-issuer https://127.0.0.1:1", "must be set together"),
        ("--oidc-issuer http://example.invalid --oidc-client-id a", "expected an https:// URL"),
        ("--service-account-issuer https://127.0.0.1:1 --service-account-token-file missing", "cannot read missing"),
        ("--service-account-issuer https://127.0.0.1:1 --service-account-token-file /dev/zero", "larger than 4 KiB"),
    ],
)
def test_wrong_settings_stop_the_start(servers, flags, message):
    done = run(*servers.member("serve", *flags.split()).command, check=False)
    assert (done.returncode, message in done.stderr) == (2, True), done.stderr


def browser_login(servers, name, endpoint, *flags):
    """The exit code and the output of `quorate login`."""
    flags = "--no-browser", "--callback-port=0", "--endpoints", endpoint, *flags
    program = servers.spawn(name, QUORATE, "login", *flags)
    url = program.until("it prints the address", lambda: re.search(r"^(http.*)\n", program.output(), re.M))[1]
    redirect = redirect_of(url)
    assert fetch(redirect.replace("state=", "state=x"))[0] == 400
    assert fetch(redirect)[0] == 200
    return program.process.wait(TIMEOUT), program.output()


def test_a_login_over_tls_does_not_replace_a_certificate(servers, issuer, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(servers.directory))
    server = servers.member("serve", "--secure", *issuer.flags, scheme="https").start().wait(quorum=False)
    ca, root = server.data / "tls/ca.pem", server.data / "root.pem"
    server.wait(ssl.create_default_context(cafile=ca))
    server.quorate("sso", "map", "dev", "root", "--credentials", root, "--request-timeout", TIMEOUT)
    issuer.person = person("ann", "dev")
    assert browser_login(servers, "login", server.client, "--tls-ca", ca, "--callback-host=localhost")[0] == 0
    assert quote_plus("http://localhost:") in (servers.directory / "login.log").read_text()
    assert "User: sso:ann" in server.quorate("auth", "whoami", "--tls-ca", ca).stdout
    assert "User: root" in server.quorate("auth", "whoami", "--credentials", root).stdout


def test_the_command_line_saves_a_login_for_one_cluster(servers, server, issuer, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(servers.directory))

    def whoami(*flags, endpoints=server.url):
        done = run(QUORATE, "auth", "whoami", "--endpoints", endpoints, *flags, check=False, stdin=ROOT_PASSWORD)
        return done.stdout + done.stderr

    issuer.person = None
    code, output = browser_login(servers, "denied", server.client)
    assert (code, "access_denied" in output) == (1, True)
    issuer.person = person("ann", "dev")
    code, output = browser_login(servers, "login", server.client)
    assert (code, "Logged in as sso:ann@example.com" in output) == (0, True)
    [file] = (servers.directory / "quorate/logins").iterdir()
    token = json.loads(file.read_text())["token"]
    assert (file.name, file.stat().st_mode & 0o777) == (f"{quote_plus(server.url)}.json", 0o600)
    assert token not in output
    assert "User: sso:ann" in whoami()
    server.quorate("put", "dev/a", "1")

    assert "User: root" in whoami("--user", "root", "--password-file", "-")
    assert "no token" in whoami(endpoints=f"{server.url},{servers.address()}")
    assert "not used with --backup-endpoints" in whoami("--backup-endpoints", servers.address())

    # The stored format, which later releases must read.
    stored = '{"token":"%s","expires_at_ms":%d,"tls":{"ca":%s,"cert":null,"server_name":null}}'
    for expiry, ca, expected in (2**60, "null", "User: sso:ann"), (1, "null", "expired"), (2**60, "[[1]]", "no token"):
        file.write_text(stored % (token, expiry, ca))
        assert expected in whoami()
    assert "Logged out" in server.quorate("logout").stdout
    assert not file.exists()


def test_a_person_and_a_group_get_no_password(server, issuer, tmp_path):
    session(server, issuer, "pat", "dev")
    (tmp_path / "password").write_text("secret")
    for user in ("sso:pat@example.com", "sso-group:dev"):
        rejected = as_root(server, "user", "passwd", user, "--new-password-file", tmp_path / "password", check=False)
        assert "belongs to single sign-on" in rejected.stderr
    session(server, issuer, "pat", "dev")
