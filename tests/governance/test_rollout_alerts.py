"""Alerts, with real servers and mock receivers."""

import base64
import json
import socket
import ssl

import pytest
from canary import FAST, Service, apply, cli, shown
from servers import QUORATE, run, until
from webhook import Webhook

SECRET = "s3cr3t"


@pytest.fixture(scope="module")
def webhook(module_servers):
    return Webhook(module_servers)


@pytest.fixture(scope="module")
def server(module_servers, webhook):
    # It accepts connections and never responds, which must not delay the other receiver.
    hanging = module_servers.enter_context(socket.create_server(("127.0.0.1", 0)))
    urls = [f"http://127.0.0.1:{hanging.getsockname()[1]}", f"http://me:{SECRET}@{webhook.address}/{SECRET}?k={SECRET}"]
    config = module_servers.directory / "quorate.toml"
    config.write_text(f"alert-webhook = {json.dumps(urls)}\nalert-repeat = '300ms'")
    server = module_servers.start("serve", *FAST, "--config", config)
    return server


def test_errors_and_latency_fire_repeat_and_resolve(server, webhook):
    with Service([server], "shop") as service:
        rules = {"error_rate": "10%", "latency": "100ms", "window": "300ms", "labels": {"severity": "page"}}
        apply(server, {"service": "shop", "alerts": rules})
        service.outcome = lambda version, number: ("ok" if number % 4 else "fail", 0.2)
        service.keep_calling()
        names = ["ServiceHighErrorRate", "ServiceHighLatency"]
        until(
            "both fire", lambda: [one["name"] for one in shown(server, "alerts") if one["service"] == "shop"] == names
        )
        until("it is repeated", lambda: len(webhook.alerts(alertname=names[0])) > 1)
        service.outcome = lambda version, number: ("ok", 0.001)
        for name in names:
            webhook.wait("resolved", alertname=name, namespace="default", service="shop", severity="page")
        until("none fires", lambda: "shop" not in cli(server, "alerts").stdout)
    request = webhook.accepted[-1]
    assert request["path"] == f"/{SECRET}?k={SECRET}"
    assert request["headers"]["Authorization"] == "Basic " + base64.b64encode(f"me:{SECRET}".encode()).decode()


def test_a_namespaces_rule_is_retried_until_the_receiver_accepts_and_no_secret_is_logged(server, webhook):
    webhook.status = lambda body: 500
    assert (
        server.http("/v1/services/db/instances/127.0.0.1:1?namespace=ops", '{"ttl_ms": 600000}', method="PUT")[0] < 300
    )
    apply(server, {"service": "ops/*", "alerts": {"min_healthy": 2, "for": "0s"}})
    until("it is retried", lambda: len(webhook.rejected) > 1)
    webhook.status = lambda body: 200
    assert "1, and the minimum is 2" in webhook.wait("firing", service="db")["annotations"]["summary"]
    cli(server, "policy", "delete", "ops/*")
    webhook.wait("resolved", service="db")
    assert f"webhook {webhook.url}" in server.output() and "500" in server.output()
    assert SECRET not in server.output()
    assert not any(SECRET.encode() in path.read_bytes() for path in server.data.rglob("*") if path.is_file())


def test_an_exhausted_eviction_budget_fires_and_its_rejection_holds_up_no_other_alert(server, webhook):
    name = "EvictionBudgetExhausted"
    webhook.status = lambda body: 400 if body["groupLabels"]["alertname"] == name else 200
    cli(server, "override", "budget", "0", "--service", "fading")
    server.http("/v1/services/fading/instances/127.0.0.1:1", '{"ttl_ms": 1000}', method="PUT")
    until("it fires", lambda: name in cli(server, "alerts").stdout)
    apply(server, {"service": "absent", "alerts": {"min_healthy": 1, "for": "0s"}})
    webhook.wait("firing", service="absent")
    webhook.status = lambda body: 200
    assert "service" not in webhook.wait("firing", alertname=name)["labels"]


def test_a_test_alert_reports_each_receiver_and_https_is_verified(servers):
    def https(name):
        key, cert = (servers.directory / f"{name}.{kind}" for kind in ("key", "pem"))
        new_key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key)
        extensions = ("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE")
        run("openssl", "req", "-x509", *new_key, "-out", cert, "-subj", f"/CN={name}", *extensions)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert, key)
        return Webhook(servers, context), cert

    (trusted, ca), (untrusted, _), manager = https("trusted"), https("untrusted"), Webhook(servers)
    urls = ",".join(f"{one.url}/{SECRET}" for one in (trusted, untrusted))
    flags = ("--alert-ca-file", ca, "--alertmanager", f"{manager.address}/prefix/")
    server = servers.start("serve", *flags, env={"QUORATE_ALERT_WEBHOOK": urls})
    done = cli(server, "alerts", "test", "--output", "json", check=False)
    results = json.loads(done.stdout)
    assert (done.returncode, [one["accepted"] for one in results]) == (1, [True, False, True])
    assert "certificate" in results[1]["error"] and not untrusted.accepted
    assert [one["status"] for one in trusted.alerts(alertname="TestAlert")] == ["firing", "resolved"]
    assert manager.accepted[0]["path"] == "/prefix/api/v2/alerts"
    status, text = server.http("/v1/alerts/test", "")
    assert (status, json.loads(text)["receivers"][0]) == (
        200,
        {"kind": "webhook", "origin": trusted.url, "error": None},
    )
    assert SECRET not in done.stdout + done.stderr + text + server.output()


@pytest.mark.parametrize("value", [f"'ftp://127.0.0.1/{SECRET}'", f"{{url = 'http://127.0.0.1/{SECRET}'}}"])
def test_an_invalid_url_is_rejected_without_being_shown(tmp_path, value):
    (tmp_path / "quorate.toml").write_text(f"alert-webhook = {value}")
    listen = ("--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0")
    done = run(QUORATE, "serve", "--config", "quorate.toml", *listen, cwd=tmp_path, check=False)
    assert done.returncode == 2 and "alert-webhook" in done.stderr
    assert SECRET not in done.stderr and "unknown key" not in done.stderr


def test_a_user_sees_only_the_rollouts_and_alerts_of_its_services(servers):
    server = servers.start("serve", *FAST, "--bcrypt-cost", "4")
    for name in ("hidden", "open"):
        stable = '{"address": "127.0.0.1:3", "version": "1", "ttl": "1h"}'
        assert server.http(f"/v1/services/{name}/instances/lasting", stable, method="PUT")[0] == 200
        with Service([server], name) as service:
            apply(server, service.document())
            service.rollout("start")
    until("both canaries have vanished", lambda: len(shown(server, "alerts")) == 2)
    cli(server, "role", "add", "reader")
    cli(server, "role", "grant-service", "reader", "discover", "open")
    for user in ("reader", "root"):
        cli(server, "user", "add", user, stdin="password\n")
        cli(server, "user", "grant-role", user, user)
    cli(server, "auth", "enable")
    token = json.loads(server.http("/v1/login", '{"user": "reader", "password": "password"}')[1])["token"]
    headers = {"Authorization": f"Bearer {token}"}
    for kind in ("rollouts", "alerts"):
        listed = json.loads(server.http(f"/v1/{kind}", headers=headers)[1])
        assert listed["filtered"] and [one["service"] for one in listed[kind]] == ["open"]
    for path, body in [("rollouts/hidden", None), ("rollouts/open/abort", ""), ("alerts/test", "")]:
        assert server.http(f"/v1/{path}", body, headers=headers)[0] == 403
