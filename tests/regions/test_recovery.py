"""A link follows its home through new CAs, restores and promotions, also across restarts of the importer."""

import ssl

from regions_support import FLAGS, await_state, connect, expect, imports, link, listed, region, register
from servers import QUORATE, TIMEOUT, run, until

A, B, C = "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"


def await_stored(importer, *servers):
    expected = {server.url for server in servers}
    until("the addresses are stored", lambda: set(imports(importer)["eu"]["learned_addresses"]) == expected)


def restart(server):
    server.kill()
    server.start().wait()


def secure(servers):
    """A cluster with its own CA, whose commands run as root."""
    member = servers.member("serve", "--secure", *FLAGS, scheme="https").start().wait(quorum=False)
    member.root, plain = member.data / "root.pem", member.quorate
    context = ssl.create_default_context(cafile=member.root)
    context.load_cert_chain(member.root)
    member.quorate = lambda *arguments, **options: plain(*arguments, "--credentials", member.root, **options)
    return member.wait(context)


def test_both_directions_follow_many_cas_and_a_promoted_standby_with_its_own(servers):
    eu, standby, us = secure(servers), secure(servers), region(servers, "us")[0]
    eu.region = "eu"
    link(eu, "region", "eu")
    register(standby, "shop", B)
    connect(eu, us)
    connect(us, eu)
    # More than the home keeps successions for.
    for step in ["add", "switch", "drop"] * 17:
        eu.quorate("cert", "ca", step, "--request-timeout", TIMEOUT)
    sides = "--from", eu.url, "--from-credentials", eu.root, "--to", standby.url, "--to-credentials", standby.root
    run(QUORATE, "mirror", *sides, "--once", "--announce")
    await_stored(us, eu, standby)
    eu.kill()
    restart(us)
    register(us, "cart", C)
    standby.quorate("standby", "promote")
    expect(us, "shop", B)
    expect(standby, "cart", C)


def test_a_standby_is_the_home_only_once_promoted_and_the_former_primary_no_more(servers, tmp_path):
    eu, us = region(servers, "eu")[0], region(servers, "us")[0]
    register(eu, "shop", A)
    token = connect(eu, us)
    # This standby has the export, and accepts its token.
    eu.quorate("snapshot", "save", tmp_path / "eu.db")
    standby = servers.member("serve", *FLAGS)
    run(QUORATE, "snapshot", "restore", tmp_path / "eu.db", "--standby", "--data-dir", standby.data)
    register(standby.start().wait(), "shop", B)
    run(QUORATE, "mirror", "--from", eu.url, "--to", standby.url, "--once", "--announce")
    await_stored(us, eu, standby)
    eu.kill()
    await_state(us, "eu", "down")
    assert list(listed(us, "shop")) == [A]

    standby.quorate("standby", "promote")
    expect(us, "shop", B)
    await_stored(us, standby)
    standby.kill()
    restart(us)
    register(eu.start().wait(), "shop", C)
    until("the former primary is rejected", lambda: "was replaced" in us.output())
    assert not listed(us, "shop")
    link(us, "import", "-", "--no-wait", stdin=token)
    expect(us, "shop", C)


def test_both_directions_follow_a_new_member_that_is_forced_into_a_cluster_and_restored(servers, tmp_path):
    old, us = region(servers, "eu")[0], region(servers, "us")[0]
    connect(old, us)
    connect(us, old)
    old.quorate("snapshot", "save", tmp_path / "eu.db")
    new = servers.member("serve", *FLAGS, "--join", old.peer).start().wait()
    until("it votes", lambda: "learner" not in new.quorate("member", "list").stdout)
    await_stored(us, old, new)
    old.kill()
    new.stop()
    restart(us)
    register(us, "cart", C)
    new.command[-2:] = ["--force-new-cluster"]
    register(new.start().wait(), "shop", A)
    expect(us, "shop", A)
    expect(new, "cart", C)

    new.kill()
    new.command.pop()
    new.data.rename(tmp_path / "lost")
    run(QUORATE, "snapshot", "restore", tmp_path / "eu.db", "--data-dir", new.data)
    register(new.start().wait(), "shop", B)
    expect(us, "shop", B)
    expect(new, "cart", C)


def test_a_member_that_has_not_applied_a_link_yet_keeps_its_copies(servers):
    eu, (current, lagging, *others) = region(servers, "eu")[0], region(servers, "us", size=4)
    # Enough that the lagging member leads the slots of some.
    services = [f"shop{number}" for number in range(24)]
    for service in services:
        register(eu, service, A)
    lagging.quorate("get", "any", check=False)
    lagging.stop()
    link(current, "import", "-", "--no-wait", stdin=link(eu, "export", "us", "*/*", "--new-token").stdout)
    # Without a leader, the link's entry cannot reach the lagging member.
    current.stop()
    for member in others:
        member.kill()
    current.start().wait(quorum=False)
    for service in services:
        expect(current, service, A, origin="region:eu")
    lagging.start().wait(quorum=False)

    def has_audited():
        done = "keeping the copies" in lagging.output()
        assert [service for service in services if not listed(current, service, "region:eu")] == []
        return done

    until("the lagging member has found the copies", has_audited)
