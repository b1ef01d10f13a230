"""etcdctl 3.7's newer commands, against etcd and Quorate, and its slow procedures."""

import json
import re

from servers import until


def test_downgrade_responds_as_etcd_does(servers):
    def transcript(server):
        def downgrade(*arguments):
            done = server.etcdctl("downgrade", *arguments, check=False)
            return done.stdout, re.findall(r"^Error: .*", done.stderr, re.MULTILINE)

        def versions():
            status = json.loads(server.etcdctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]
            cluster = json.loads(server.http("/version")[1])["etcdcluster"]
            return cluster, status.get("storageVersion"), status["downgradeInfo"]

        until("the versions are known", lambda: versions() == ("3.7.0", "3.7.0", {}))
        targets = ["3.6", "3.6.2", "3.5", "3.7", "4.6", "3", "v3.6", "3.6.x"]
        seen = [downgrade("validate", target) for target in targets]
        seen += [downgrade("cancel"), downgrade("enable", "3.5"), downgrade("enable", "3.6")[1]]
        lowered = ("3.6.0", "3.6.0", {"enabled": True, "targetVersion": "3.6.0"})
        until("the versions have fallen", lambda: versions() == lowered)
        seen += [downgrade("enable", "3.6"), downgrade("validate", "3.5"), downgrade("cancel")[1]]
        until("the versions have risen", lambda: versions() == ("3.7.0", "3.7.0", {}))
        return seen

    assert transcript(servers.start("quorate-etcd")) == transcript(servers.start("etcd"))


def test_a_streamed_get_prints_what_etcd_prints(servers):
    def transcript(server):
        for number in range(5):
            server.etcdctl("put", f"k{number}", stdin=str(number) * 700_000)
        for flags in [], ["--limit=3"], ["--keys-only"], ["--rev=3"], ["--count-only"]:
            fields = server.etcdctl("get", "k", "--prefix", "--stream", "-w", "fields", *flags).stdout
            yield re.sub(r'"(ClusterID|MemberID|RaftTerm)".*', "", fields)

    is_same = list(transcript(servers.start("quorate-etcd"))) == list(transcript(servers.start("etcd")))
    assert is_same


def test_the_nospace_alarm_waits_for_a_disarm_and_then_clears_itself(servers):
    server = servers.start("quorate-etcd", "--quota-backend-bytes", 100_000)

    def fill_and_free():
        server.etcdctl("put", "a", "x" * 100_000)
        until("the alarm is raised", lambda: server.etcdctl("alarm", "list").stdout)
        revision = json.loads(server.etcdctl("del", "a", "-w", "json").stdout)["header"]["revision"]
        server.etcdctl("compact", revision, "--physical")
        server.etcdctl("defrag")

    fill_and_free()
    assert "NOSPACE" in server.etcdctl("alarm", "disarm").stdout
    fill_and_free()
    until("the alarm clears itself", lambda: not server.etcdctl("alarm", "list").stdout)
