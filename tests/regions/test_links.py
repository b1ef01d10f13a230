"""What crosses a link, what happens when it breaks, and who may set one up."""

import json
import signal
import ssl

import pytest
import quorate
from edge_support import addresses, as_root, edge, enable_auth, token
from regions_support import FLAGS, await_state, connect, deregister, expect, imports, link, listed, region, register
from servers import QUORATE, TIMEOUT, run, until

A, B, C = "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"


def test_only_exported_instances_cross_after_overrides_and_no_copy_crosses_again(servers):
    eu, us, ap = (region(servers, name)[0] for name in ("eu", "us", "ap"))
    for service in "shop", "shop-admin", "private":
        register(eu, service, A, metadata={"tier": "gold"})
    register(eu, "shop", C, metadata={"quorate.origin": "bridge:old"})
    connect(eu, us, "shop*")
    connect(us, eu)
    connect(us, ap)
    copy = listed(us, "shop")[A]
    assert (copy["id"], copy["metadata"]) == (f"{A}@region:eu", {"tier": "gold", "quorate.origin": "region:eu"})
    assert (list(listed(us, "shop")), list(listed(us, "shop-admin")), listed(us, "private")) == ([A], [A], {})

    # The same private address in both regions.
    register(us, "shop", A)
    for server in eu, ap:
        until("us has arrived", lambda server=server: listed(server, "shop", "region:us"))
        assert [one["id"] for one in listed(server, "shop", "region:us").values()] == [f"{A}@region:us"]
    assert (listed(ap, "shop-admin"), imports(ap)["us"]["rejected"]) == ({}, 0)

    register(eu, "shop", B)
    eu.quorate("override", "out", "--service", "shop", "--instance", A)
    eu.quorate("override", "weight", "7", "--service", "shop", "--instance", B)
    expect(us, "shop", B, origin="region:eu")
    until("the weight has arrived", lambda: listed(us, "shop", "region:eu")[B]["weight"] == 7)

    def dry_run(host):
        override = {"target": {"namespace": "default", "host": host}, "effect": "out_of_service"}
        effect = json.loads(us.http("/v1/overrides?dry_run=true", json.dumps(override), method="POST")[1])["effect"]
        return {one["name"]: (one["instances"], one["matching"], one["serving_after"]) for one in effect["services"]}

    assert dry_run("10.0.0.1") == {"shop": (1, 1, 0)}
    assert dry_run("10.0.0.1@region:eu") == {"shop-admin": (1, 1, 0)}
    assert dry_run("10.0.0.2@region:eu") == {"shop": (2, 1, 1)}

    status, text = deregister(us, "shop", f"{B}@region:eu")
    assert status != 200 and "copy from another region" in text
    with quorate.Client(us.client) as client, pytest.raises(quorate.InvalidArgumentError):
        client.register("shop", C, id=f"{C}@region:eu", metadata={"quorate.origin": "region:eu"})

    assert us.http(f"/v1/services/shop/instances/{B}@region:eu/heartbeat", method="POST")[0] == 404
    assert "no longer names default/shop*" in link(eu, "export", "us", "private").stderr
    expect(us, "private", A)
    expect(us, "shop-admin")
    link(us, "remove", "import", "eu")
    expect(us, "private")
    expect(us, "shop", A)


def test_copies_are_stale_while_the_link_is_broken_and_then_leave_with_their_own_reason(servers):
    eu, us = region(servers, "eu")[0], region(servers, "us", "--traffic-interval", "200ms")[0]
    register(eu, "shop", A)
    register(us, "cart", B)
    exported = connect(eu, us)
    with quorate.Client(us.client) as client, client.watch_service("shop") as events:
        assert [one.address for one in next(events).view.instances] == [A]
        eu.pause()
        until("the copy is stale", lambda: any("quorate.stale" in one.metadata for one in next(events).view.instances))
        await_state(us, "eu", "down")
        assert eu.client not in imports(us)["eu"]["error"] and eu.client in us.output()
        assert "the link from eu has been down" in us.quorate("doctor", check=False).stdout
        assert "link from eu: down" in us.quorate("status").stdout
        assert 'quorate_registry_link_up{home_region="eu"} 0' in us.http("/metrics")[1]
        until("the alert fires", lambda: "LinkDown" in us.quorate("alerts", check=False).stdout)
        link(us, "import", "-", "--keep", "5s", "--no-wait", stdin=exported)
        until("the copy has left", lambda: not next(events).view.instances)
    assert "link_lost" in us.quorate("why", A, "--output", "json").stdout
    expect(us, "cart", B)

    eu.process.send_signal(signal.SIGCONT)
    expect(us, "shop", A)
    assert "quorate.stale" not in listed(us, "shop")[A]["metadata"]


def test_a_home_cluster_in_its_warm_up_removes_nothing(servers):
    eu, us = region(servers, "eu")[0], region(servers, "us")[0]
    register(eu, "shop", A)
    connect(eu, us)
    eu.kill()
    eu.command[eu.command.index("1s")] = "1h"
    eu.start().wait()
    until("the link knows why", lambda: "warming up" in (imports(us)["eu"]["error"] or ""))
    assert list(listed(us, "shop")) == [A]

    eu.kill()
    eu.command[eu.command.index("1h")] = "1s"
    eu.start().wait()
    expect(us, "shop")


def test_a_link_outlasts_a_member_on_each_side(servers):
    eu, us = region(servers, "eu", size=3), region(servers, "us", size=3)
    services = [f"s{number}" for number in range(12)]
    for service in services:
        register(eu[2], service, A)
    connect(eu[0], us[0])
    for service in services:
        expect(us[2], service, A)
    with quorate.Client(us[2].client) as client:
        watches = [client.watch_service(service) for service in services]
        eu[0].kill()
        us[0].kill()
        for service in services:
            register(eu[2], service, B)
        for events in watches:
            while (found := [one.address for one in next(events).view.instances]) != [A, B]:
                assert found == [A]
    await_state(us[1], "eu", "up")
    for service in services:
        deregister(eu[2], service, A)
    for service in services:
        expect(us[1], service, B)


def test_clusters_with_their_own_cas_link_with_a_token_that_outlasts_a_ca(servers):
    def secure(name):
        member = servers.member("serve", "--secure", *FLAGS, scheme="https").start().wait(quorum=False)
        root = member.data / "root.pem"
        context = ssl.create_default_context(cafile=root)
        context.load_cert_chain(root)
        member.wait(context)

        def command(*arguments, **options):
            return member.quorate(*arguments, "--credentials", root, "--request-timeout", TIMEOUT, **options)

        command("link", "region", name)
        return member, command

    (eu, in_eu), (us, in_us) = secure("eu"), secure("us")
    register(eu, "shop", A)
    first = in_eu("link", "export", "us", "shop").stdout
    for step in "add", "switch", "drop":
        in_eu("cert", "ca", step)
    assert "with 1 instances" in in_us("link", "import", "-", stdin=first).stdout

    second = in_eu("link", "export", "us", "shop", "--new-token").stdout
    until("the token is rejected", lambda: "does not accept" in (imports(us)["eu"]["error"] or ""))
    assert list(listed(us, "shop")) == [A]
    in_us("link", "import", "-", stdin=second)
    assert "does not accept" in in_us("link", "import", "-", stdin=first, check=False).stderr
    assert imports(us)["eu"]["state"] == "up"
    for text in eu.output(), us.output(), in_us("audit").stdout, in_us("link", "list", "--output", "json").stdout:
        assert second.strip()[-40:] not in text


def test_a_link_keeps_its_client_certificate_for_a_home_with_its_own_tls(servers, tmp_path):
    def issue(name, *arguments):
        key, certificate = tmp_path / f"{name}.key", tmp_path / f"{name}.crt"
        new = ["req", "-x509", "-nodes", "-days", "1", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        run("openssl", *new, "-subj", f"/CN={name}", "-keyout", key, "-out", certificate, *arguments)
        (tmp_path / name).write_text(certificate.read_text() + key.read_text())
        return tmp_path / name

    ca, ca_file = issue("ca"), tmp_path / "ca.crt"
    leaf = ("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE")
    identity = issue("leaf", "-CA", ca, "-CAkey", ca, *leaf)
    context = ssl.create_default_context(cafile=ca_file)
    context.load_cert_chain(identity)
    tls = "--cert-file", identity, "--key-file", identity, "--trusted-ca-file", ca_file
    eu, us = servers.start("serve", *FLAGS, *tls, context=context), region(servers, "us")[0]
    in_eu = "--tls-ca", ca_file, "--tls-cert", identity, "--tls-key", identity
    link(eu, "region", "eu", *in_eu)
    assert "private key" in link(eu, "export", "us", "*/*", "--server-ca", ca, *in_eu, check=False).stderr
    exported = link(eu, "export", "us", "*/*", "--server-ca", ca_file, *in_eu).stdout

    link(us, "import", "-", "--no-wait", stdin=exported)
    until("the link says what it lacks", lambda: "--client-identity" in (imports(us)["eu"]["error"] or ""))
    link(us, "import", "-", "--client-identity", identity, stdin=exported)
    assert "is up" in link(us, "import", "-", "--keep", "1h", stdin=exported).stdout


def test_rights_edge_nodes_and_a_restore(servers, tmp_path):
    eu, us = region(servers, "eu")[0], region(servers, "us")[0]
    register(eu, "shop", A)
    register(us, "shop", B)
    connect(eu, us)
    link(us, "export", "eu", "shop", "secret/*")
    node = edge(servers, us)
    expect(node, "shop", B)
    link(us, "drain", "--over", "0")
    expect(node, "shop", A)

    us.quorate("snapshot", "save", tmp_path / "backup.db")
    restored = servers.member("serve", *FLAGS)
    run(QUORATE, "snapshot", "restore", tmp_path / "backup.db", "--data-dir", restored.data)
    register(restored.start().wait(), "shop", B)
    expect(restored, "shop", A)

    enable_auth(eu, tmp_path)
    enable_auth(us, tmp_path, team="discover shop")
    team = {"Authorization": token(us, "team")}
    seen = json.loads(us.http("/v1/links", headers=team)[1])
    assert (seen["exports"][0]["services"], seen["imports"][0]["addresses"]) == (["default/shop"], [])
    for command in "restore", "region ap", "remove import eu", "export ap shop":
        flags = "--user", "team", "--password-file", tmp_path / "password"
        assert "permission denied" in link(us, *command.split(), *flags, check=False).stderr
    # The link needs no user.
    as_root(eu, f"override out --service shop --instance {A}")
    until("the override has arrived", lambda: addresses(us, "shop", team["Authorization"]) == {B})


def test_mistakes_are_rejected_with_a_next_step(servers):
    eu, us = servers.start("serve", *FLAGS), region(servers, "us")[0]

    def error(server, *arguments, **options):
        result = link(server, *arguments, check=False, **options)
        assert result.returncode != 0
        return result.stderr

    assert "quorate link region" in error(eu, "export", "us", "shop")
    assert "letters, digits" in error(eu, "region", "eu west")
    assert "region eu" in link(eu, "region", " EU ").stdout
    assert "no link" in error(eu, "drain")
    assert "another one" in error(eu, "export", "eu", "shop")
    assert "end of a name" in error(eu, "export", "us", "a*b")
    assert "HOST:PORT" in error(eu, "export", "us", "shop", "--address", "nowhere")
    for_ap = link(eu, "export", "ap", "shop").stdout.strip()
    assert link(eu, "export", "ap", "cart").stdout == ""
    assert "quorate link export us" in error(us, "import", for_ap)
    damaged = error(us, "import", for_ap[:-3])
    assert "incomplete or mistyped" in damaged and for_ap[20:60] not in damaged
    assert "before renaming" in error(eu, "region", "europe")
    assert "link list" in error(us, "remove", "import", "eu")
    assert imports(us) == {}
