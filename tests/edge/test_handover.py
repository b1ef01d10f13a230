"""Edge nodes' tokens and the region's links in the cluster that replaces theirs.

To write the fixture, with release 0.5.0 and PYTHONPATH=../harness:../stored:../etcd:
QUORATE_BINARY=RELEASED_SERVER python test_handover.py ../stored/edge-tokens/cluster-version-5.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from edge_support import FLAGS, Edge
from servers import QUORATE, ROOT, run, temporary_servers, until
from test_secure import Cluster, failure, tls


def opened(servers, data, *flags):
    cluster = Cluster.__new__(Cluster)
    cluster.servers, cluster.root = servers, data / "root.pem"
    cluster.first = servers.member("serve", *FLAGS, *flags, scheme="https", data=data).start().wait(quorum=False)
    cluster.first.wait(tls(cluster.root))
    return cluster


def restored(servers, snapshot, *flags, serve=()):
    data = servers.directory / f"restored{servers.count}"
    done = run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", data, *flags)
    cluster = opened(servers, data, *serve)
    cluster.notes = done.stderr
    return cluster


def mirror(source, standby, flags=("--announce",)):
    sides = "--from", source.first.url, "--from-credentials", source.root, "--to", standby.first.url
    done = run(QUORATE, "mirror", *sides, "--to-credentials", standby.root, "--once", *flags)
    assert "cannot mirror" not in done.stderr


def listing(cluster, subject):
    return json.loads(cluster.run(f"{subject} list --output json"))


def tokens(cluster):
    return {one["id"]: one["expires_at_ms"] for one in listing(cluster, "token")}


def exports(cluster):
    return {one["region"] for one in listing(cluster, "link")["exports"]}


def id_of(token):
    return token.split("-")[2]


def test_an_upgrade_puts_only_the_edge_tokens_into_snapshots(servers, tmp_path):
    observe.extract(ROOT / "tests/stored/edge-tokens/cluster-version-5.tar.xz", tmp_path)
    kept, revoked = (tmp_path / "tokens").read_text().split()
    cluster = opened(servers, tmp_path / "data")
    of_member = cluster.run("token create")
    assert set(tokens(cluster)) == {id_of(one) for one in (kept, revoked, of_member)}
    before = tokens(cluster)[id_of(kept)]
    cluster.run(f"token revoke {revoked}")
    assert not cluster.run(f"token extend {revoked}", check=False)
    assert not cluster.run(f"token extend {of_member}", check=False)
    cluster.run(f"snapshot save {tmp_path}/saved.db")
    new = restored(servers, tmp_path / "saved.db")
    assert tokens(new) == {id_of(kept): before}
    for ttl in "3650d", "1s":
        new.run(f"token extend {kept} --ttl {ttl}")
        assert tokens(new)[id_of(kept)] > before


@pytest.mark.parametrize("start", ["empty", "snapshot"])
def test_a_promoted_standby_has_the_latest_tokens_and_links_and_its_own(servers, tmp_path, start):
    primary = Cluster(servers)
    primary.run("link region eu")
    primary.run("link export removed shop")
    old = primary.run("token create --role edge")
    primary.run(f"snapshot save {tmp_path}/saved.db")
    standby = Cluster(servers) if start == "empty" else restored(servers, tmp_path / "saved.db", "--standby")
    standby.run("link region eu")
    standby.run("link export own shop")
    own = standby.run("token create --role edge")
    kept, revoked = (primary.run(f"token create --role edge --address {standby.first.client}") for _ in range(2))
    primary.run("token create")
    primary.run("role grant-service quorate-edge discover shop")
    primary.run("link remove export removed")
    primary.run("link export added shop")
    mirror(primary, standby)
    assert [one["addresses"] for one in listing(primary, "standby")] == [[standby.first.url]]
    for token in old, revoked:
        primary.run(f"token revoke {token}")
    mirror(primary, standby, ())
    assert set(tokens(standby)) == {id_of(own)} and "added" not in exports(standby)

    primary.first.kill()
    for step in "add", "switch", "drop":
        standby.run(f"cert ca {step}")
        until("root's file is renewed", lambda: standby.run("token list", check=False))
    standby.run("standby promote")
    assert set(tokens(standby)) == {id_of(own), id_of(kept)} and exports(standby) == {"own", "added"}
    assert "shop" in standby.run("role get quorate-edge")
    Edge(servers, kept).start().wait()
    assert "it was revoked" in failure(Edge(servers, revoked).start())[1]


def test_another_region_keeps_its_links_and_a_data_copy_takes_over_nothing(servers):
    primary, other, copy = (Cluster(servers) for _ in range(3))
    for cluster, name in (primary, "eu"), (other, "us"):
        cluster.run(f"link region {name}")
        cluster.run(f"link export from-{name} shop")
    primary.run("token create --role edge")
    mirror(primary, other, ())
    assert not listing(primary, "standby")
    mirror(primary, other)
    mirror(primary, copy)
    mirror(primary, copy, ["--data-only"])
    (listed,) = listing(primary, "standby")
    assert json.loads(primary.run(f"standby forget {listed['cluster']} --output json")) == []
    for cluster in other, copy:
        cluster.run("standby promote")
    assert exports(other) == {"from-us"} and not exports(copy) and not tokens(copy)
    primary.run("standby demote")
    mirror(other, primary)
    primary.run("standby promote")
    assert exports(primary) == {"from-eu"}


if __name__ == "__main__":
    with observe.writing_fixture("data", "tokens"), temporary_servers() as owner:
        old = opened(owner, Path("data").absolute(), "--secure", "--max-cluster-version", 5)
        observe.await_recorded_version("data", 5)
        created = [old.run("token create --role edge --ttl 3650d") for _ in range(2)]
        Path("tokens").write_text("\n".join(created))
        old.first.stop()
