"""Prometheus scrapes what its eureka_sd finds, on three members with users."""

import json

from consul_support import Backend
from migration_support import EVERYTHING, PASSWORD, Eureka, cluster, secure
from servers import TOOLS, fetch, until


def test_prometheus_follows_the_instances_while_another_member_is_lost(servers):
    def orders():
        status, text = fetch(f"http://{address}/api/v1/query?query=orders")
        return {one["value"][1] for one in json.loads(text)["data"]["result"]} if status == 200 else set()

    def register(member, count):
        port = Backend(servers, f"orders {count}\n").port
        until(
            "it is registered", lambda: Eureka(member.eureka, "app").register("shop", port, hostName="127.0.0.1") == 204
        )

    members, address = cluster(servers, 3), servers.address()
    secure(members[0], app=(EVERYTHING, "*"))
    register(members[1], 7)
    login = {"username": "app", "password": PASSWORD}
    discovery = {"server": f"http://{members[0].eureka}/eureka", "basic_auth": login, "refresh_interval": "1s"}
    job = {"job_name": "eureka", "scrape_interval": "1s", "eureka_sd_configs": [discovery]}
    (config := servers.directory / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    flags = [f"--config.file={config}", f"--storage.tsdb.path={servers.directory / 'tsdb'}"]
    program = TOOLS / "prometheus/bin/prometheus"
    prometheus = servers.spawn("prometheus", program, *flags, f"--web.listen-address={address}")
    prometheus.until("it scrapes the first", lambda: orders() == {"7"})
    members[1].kill()
    register(members[2], 8)
    prometheus.until("it scrapes both", lambda: orders() == {"7", "8"})
