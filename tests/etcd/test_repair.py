"""With --auto-repair, a member whose files are damaged or gone rejoins by itself, and only beside a quorum."""

import json
import os
import shutil
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import QUORATE, run, until

FLAGS = "--auto-repair", "--election-timeout", "500ms", "--heartbeat-interval", "100ms"


def start(servers, how, *flags, **options):
    members = [servers.member("serve", *FLAGS, *flags, **options) for _ in range(3)]
    for member in members:
        member.command += {
            "initial": ["--initial-cluster", ",".join(f"{one.name}={one.peer}" for one in members)],
            "list": ["--join-or-bootstrap", ",".join(one.peer for one in members)],
            "join": [] if member is members[0] else ["--join", members[0].peer],
        }[how]
        member.start()
    for member in members:
        member.wait(quorum=False)
        if options:
            member.context = ssl.create_default_context(cafile=members[0].data / "root.pem")
            member.context.load_cert_chain(members[0].data / "root.pem")
    for member in members:
        member.wait().until("all vote", lambda member=member: len(voters(member)) == 3)
    assert "OK" in etcdctl(members[0], "put", "key", "kept")
    return members


def etcdctl(member, *arguments):
    files = {"cacert": "tls/ca.pem", "cert": "root.pem", "key": "root.pem"} if member.context else {}
    flags = [f"--{flag}={member.data / name}" for flag, name in files.items()]
    return member.etcdctl(*flags, *arguments, check=False).stdout


def voters(member):
    listed = json.loads(etcdctl(member, "member", "list", "-w", "json") or "{}").get("members", [])
    return {one["name"]: one["ID"] for one in listed if one.get("clientURLs") and not one.get("isLearner")}


def overwrite(path, offset=0):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(os.urandom(min(path.stat().st_size - offset, 1 << 20)))


DAMAGE = {
    "all gone": shutil.rmtree,
    "store header": lambda data: overwrite(data / "store/store.redb"),
    "store pages": lambda data: overwrite(data / "store/store.redb", 4096),
    "log header": lambda data: overwrite(min(data.glob("wal/*.wal"))),
    "log gone": lambda data: shutil.rmtree(data / "wal"),
    "both gone": lambda data: [shutil.rmtree(data / part) for part in ("wal", "store")],
    "identity and store": lambda data: [overwrite(data / name) for name in ("IDENTITY", "store/store.redb")],
}


def assert_replaced(member, before):
    def is_back():
        now = voters(member) if member.ready_file.exists() else {}
        return now.keys() == before.keys() and now[member.name] != before[member.name] and now

    assert member.until("it votes under a new ID", is_back) | {member.name: before[member.name]} == before
    assert "kept" in etcdctl(member, "get", "key", "--consistency=s")


def until_it_knows_the_others(member):
    marks = member.data / "PEERS"
    member.until("it has saved two marks", lambda: marks.exists() and marks.read_text().count("directory") == 2)


def damage_in_turn(members, kinds):
    for member, kind in zip(members, kinds, strict=True):
        before = voters(member)
        member.stop()
        DAMAGE[kind](member.data)
        assert_replaced(member.start(), before)


@pytest.mark.parametrize("how", ["initial", "list", "join"])
def test_a_member_rejoins_after_each_lost_disk_and_restarts_with_the_same_flags(servers, how):
    member = start(servers, how)[1]
    damage_in_turn([member] * 2, ["all gone"] * 2)
    before = voters(member)
    member.kill()
    assert voters(member.start().wait()) == before


def test_a_first_member_without_flags_survives_every_damage_and_keeps_only_the_newest_files(servers):
    first, kinds = start(servers, "join")[0], list(DAMAGE)[1:]
    damage_in_turn([first] * len(kinds), kinds)
    [kept] = first.data.glob("damaged/*")
    assert (kept / "store/store.redb").exists() and any(kept.glob("wal/*.wal"))


def test_every_member_of_a_secure_cluster_is_repaired_in_turn(servers, tmp_path):
    run(QUORATE, "cert", "create-ca", cwd=tmp_path)
    ca = "--secure", "--ca-cert-file", tmp_path / "ca.pem", "--ca-key-file", tmp_path / "ca-key.pem"
    damage_in_turn(start(servers, "list", *ca, scheme="https"), ["all gone", "identity and store", "log header"])


def test_an_older_copy_is_replaced_and_a_lost_identity_file_is_only_restored(servers):
    member = start(servers, "initial")[0]
    before = voters(member)
    member.stop()
    shutil.copytree(member.data, copy := servers.directory / "copy")
    (member.data / "IDENTITY").unlink()
    assert voters(member.start().wait()) == before
    for _ in range(5):
        member.quorate("put", "later", "write")
    member.stop()
    shutil.rmtree(member.data)
    copy.rename(member.data)
    assert_replaced(member.start(), before)


def test_nothing_changes_until_the_others_have_a_quorum(servers):
    damaged, absent, survivor = start(servers, "initial")
    before = voters(survivor)
    damaged.stop()
    absent.stop()
    DAMAGE["store header"](damaged.data)
    content = (damaged.data / "store/store.redb").read_bytes()
    damaged.start().until("it waits", lambda: "needs a quorum of the other members" in damaged.output())
    assert (damaged.data / "store/store.redb").read_bytes() == content
    assert str(before[damaged.name]) in survivor.http("/v3/cluster/member/list", "{}")[1]
    absent.start()
    assert_replaced(damaged, before)


@pytest.mark.parametrize("earlier_damage", [[], ["all gone"]], ids=["first ID", "repaired before"])
def test_the_last_copy_is_not_given_up_for_a_majority_that_began_again(servers, earlier_damage):
    last, *emptied = members = start(servers, "initial")
    damage_in_turn([last] * len(earlier_damage), earlier_damage)
    until_it_knows_the_others(last)
    for member in members:
        member.kill()
    for member in emptied:
        shutil.rmtree(member.data)
        member.start()
    for member in emptied:
        member.until("it serves", lambda member=member: member.http("/health")[0] == 200)
    last.start().until("it waits", lambda: "may have the only copy" in last.output())
    for member in members:
        member.kill()
    last.command.append("--force-new-cluster")
    assert "kept" in etcdctl(last.start().wait(), "get", "key")


def test_a_volume_that_returns_is_not_given_up_for_a_cluster_that_began_without_the_volumes(servers):
    def remount(member):
        member.kill()
        shutil.rmtree(member.data)
        member.data.with_suffix(".volume").rename(member.data)
        return member.start()

    first, *others = members = start(servers, "initial")
    until_it_knows_the_others(first)
    before = voters(first)
    for member in members:
        member.kill()
        member.data.rename(member.data.with_suffix(".volume"))
    for member in members:
        member.start()
    for member in members:
        member.wait()
    remount(first).until("it waits", lambda: "may have the only copy" in first.output())
    for member in others:
        member.kill()
    for member in others:
        remount(member)
    assert_replaced(first, before)


def test_a_member_that_bootstrapped_while_the_others_were_down_rejoins(servers):
    emptied, *others = members = start(servers, "initial")
    for member in others:
        until_it_knows_the_others(member)
    before = voters(emptied)
    for member in members:
        member.kill()
    shutil.rmtree(emptied.data)
    emptied.start().wait(quorum=False)
    for member in others:
        member.start()
    assert_replaced(emptied, before)


@pytest.mark.parametrize("how", ["initial", "list", "join"])
def test_a_member_returns_whether_or_not_its_volume_is_mounted_until_an_operator_removes_it(servers, how):
    first, member, _ = start(servers, how)
    volume = servers.directory / "volume"
    volume.mkdir()
    for _ in range(3):
        until_it_knows_the_others(member)
        before = voters(member)
        member.stop()
        for source, target in (
            (member.data, spare := servers.directory / "spare"),
            (volume, member.data),
            (spare, volume),
        ):
            source.rename(target)
        assert_replaced(member.start(), before)
    first.quorate("member", "remove", member.ready()["member_id"])
    assert member.process.wait(60) == 0 and member.name not in voters(first)


def test_a_waiting_member_is_alive_and_not_ready(servers):
    damaged, *others = members = start(servers, "initial")
    for member in members:
        member.kill()
    DAMAGE["store header"](damaged.data)
    damaged.start().until("it is alive", lambda: damaged.http("/livez")[0] == 200)
    assert damaged.http("/readyz")[0] == 503
    for member in others:
        member.start()
    assert "kept" in etcdctl(damaged.wait(), "get", "key")


def test_without_the_flag_a_request_waits_for_the_bootstrap(servers):
    plain, repairing = members = [servers.member("serve"), servers.member("serve", "--auto-repair")]
    absent = [servers.member("serve") for _ in members]
    for member, other in zip(members, absent, strict=True):
        for server in member, other:
            server.command += ["--join-or-bootstrap", f"{member.peer},{other.peer}"]
    plain.start().until("it waits", lambda: "waiting to join" in plain.output())
    with ThreadPoolExecutor() as pool:
        response = pool.submit(plain.http, "/version")
        # The other member has started later, so the first has then waited as long.
        repairing.start().until("it is alive", lambda: repairing.http("/livez")[0] == 200)
        absent[0].start()
        assert response.result()[0] == 200


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can run a deleted program")
def test_a_repair_survives_the_replacement_of_the_binary(servers):
    member = start(servers, "initial")[0]
    before = voters(member)
    member.stop()
    DAMAGE["store header"](member.data)
    binary = shutil.copy(QUORATE, servers.directory / "quorate")
    member.command[:1] = ["sh", "-c", 'exec 9<"$0"; rm "$0"; exec /proc/self/fd/9 "$@"', binary]
    assert_replaced(member.start(), before)


def test_with_passwords_and_an_open_peer_port_only_root_replaces_a_member(servers):
    first, _, damaged = start(servers, "initial")
    for command in "user add root:pw", "role add root", "user grant-role root root", "auth enable":
        first.etcdctl(*command.split())
    old = damaged.ready()["member_id"]
    damaged.stop()
    DAMAGE["log header"](damaged.data)
    damaged.start().until("it waits", lambda: "only root can replace" in damaged.output())
    # These are the steps of that message.
    damaged.stop()
    first.etcdctl("--user=root:pw", "member", "remove", old)
    first.etcdctl("--user=root:pw", "member", "add", damaged.name, "--peer-urls", damaged.peer_url)
    assert "kept" in etcdctl(damaged.start().wait(), "--user=root:pw", "get", "key")


def test_a_server_with_the_address_of_a_running_member_does_not_remove_it(servers):
    first, second, _ = start(servers, "join")
    before = voters(first)
    twin = servers.member("serve", *FLAGS, "--join", first.peer, "--advertise-peer", second.peer).start()
    twin.until("it is rejected", lambda: "does not lead to this server" in twin.output())
    assert voters(first) == before and twin.stop() == 0


def test_without_the_flag_or_another_member_the_files_stay_and_the_server_exits(servers):
    alone, member = servers.start("serve", *FLAGS), start(servers, "join")[1]
    member.command.remove("--auto-repair")
    until("it has saved its contacts", (alone.data / "IDENTITY.spare").exists)
    for server in (alone, member):
        server.stop()
        DAMAGE["store header"](server.data)
        assert server.start().process.wait(60) == 4 and not (server.data / "damaged").exists()
        assert "is not a Quorate store" in server.output()
