"""Cuts that outlast Consul's shortest deregistration time, which is one minute."""

from consul_support import Backend
from servers import until
from test_consul_host import start

ONCE = {"DeregisterCriticalServiceAfter": "1m"}


def test_a_program_that_registers_once_outlasts_a_long_cut_but_a_host_that_stays_away_goes(servers):
    sites = [start(servers), start(servers, "--consul-reconnect-timeout", "75s")]
    (patient, restarting, _), (impatient, _, _) = sites
    backend = Backend(servers)
    for _, near, _ in sites:
        near.register({"Name": "web", "ID": "ttl", "Check": {"TTL": "2s"} | ONCE})
        near.register({"Name": "web", "ID": "probe", "Check": {"HTTP": backend.url, "Interval": "1s"} | ONCE})

    def shows(member, expected):
        for _, near, _ in sites:
            near.http("agent/check/pass/service:ttl", None, "PUT")
        return member.statuses("web") == expected

    healthy = {"ttl": "passing", "probe": "passing"}
    until("all pass", lambda: all(shows(member, healthy) for member, _, _ in sites))
    with sites[0][2].cut(), sites[1][2].cut():
        # The members probe the same loopback.
        backend.status = 500
        until("the host is gone", lambda: shows(impatient, {}), timeout=150, max_pause=0.5)
        assert patient.statuses("web") == {"ttl": "critical", "probe": "critical"}
        assert "edge node did not run" in patient.checks("web", "Output")["service:probe"]
        backend.status = 200
        restarting.server.kill()
    restarting.server.start().wait()
    until("all pass again", lambda: all(shows(member, healthy) for member, _, _ in sites))
