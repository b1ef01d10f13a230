"""A real Prometheus, with the configuration of docs/guides/prometheus-discovery.md."""

import json
import textwrap

import listed
from servers import TOOLS, fetch
from text_backend import backend

GUIDE = "prometheus-discovery.md"


def test_prometheus_scrapes_what_is_registered_and_permitted(servers):
    server = listed.start(servers)
    listed.register(server, "web", backend(servers, "answer 1\n", "/metrics"), id="plain")
    port = backend(servers, "answer 2\n", "/stats").split(":")[1]
    metadata = {"metrics.port": port, "metrics.path": "/stats"}
    listed.register(server, "db", servers.address(), id="other-port", metadata=metadata, status="draining")
    listed.register(server, "secret", backend(servers, "answer 3\n", "/metrics"), id="hidden")
    as_root = listed.enable_auth(server, "prometheus", "web", "db")

    login = textwrap.indent(listed.guide_block(GUIDE, "basic_auth"), " " * 8)
    jobs = listed.guide_block(GUIDE, "scrape_configs").replace("127.0.0.1:2379", server.client)
    jobs = jobs.replace("refresh_interval: 15s\n", f"refresh_interval: 1s\n{login}")
    (servers.directory / "prometheus.yml").write_text("global: {scrape_interval: 1s}\n" + jobs)
    (servers.directory / "prometheus.password").write_text(listed.PASSWORD + "\n")
    address = servers.address()
    prometheus = servers.spawn("prometheus", TOOLS / "prometheus/bin/prometheus", f"--web.listen-address={address}")

    def scraped():
        status, text = fetch(f"http://{address}/api/v1/query?query=answer")
        series = json.loads(text)["data"]["result"] if status == 200 else []
        return {(*map(one["metric"].get, ["namespace", "job", "instance"]), one["value"][1]) for one in series}

    plain, other = ("default", "web", "plain", "1"), ("default", "db", "other-port", "2")
    prometheus.until("both instances are scraped", lambda: scraped() == {plain, other})
    as_root("deregister", "web", "plain")
    prometheus.until("the deregistered instance is gone", lambda: scraped() == {other})
