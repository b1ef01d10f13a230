"""Live configuration in a cluster whose members fall silent."""

import signal

import quorate
from servers import until


def test_a_member_that_is_cut_off_does_not_look_live(servers):
    alone, *others = servers.cluster("quorate-etcd", 3, "--heartbeat-interval=30", "--election-timeout=300")
    alone.quorate("put", "app/n", "1", "--request-timeout=60")
    with quorate.Client(alone.client) as client, client.config("app", timeout=60) as config:
        for member in others:
            member.pause()
        until("the values are stale", lambda: config.freshness.state == "stale")
        assert config["n"] == b"1"

        for member in others:
            member.process.send_signal(signal.SIGCONT)
        until("a write succeeds", lambda: alone.quorate("put", "app/n", "2", check=False).returncode == 0)
        until("the change arrives", lambda: config["n"] == b"2" and config.freshness.state == "live")
