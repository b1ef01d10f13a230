"""The dashboard's traffic panels, against a Prometheus that scrapes a server with SDK traffic."""

import contextlib
import json
import math
import re
import urllib.parse
from pathlib import Path

import quorate
from canary import FAST, Service, apply
from servers import fetch, until

DASHBOARD = Path(__file__).resolve().parents[2] / "deploy/monitoring/dashboard.json"
#: What Grafana substitutes for the dashboard's variables.
VARIABLES = {"$job": "quorate", "$namespace": ".*", "$__rate_interval": "1m"}


def test_every_traffic_panel_has_numbers(servers):
    server, address = servers.start("serve", *FAST), servers.address()
    config = servers.directory / "prometheus.yml"
    job = {"job_name": "quorate", "static_configs": [{"targets": [server.client]}]}
    config.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": [job]}))
    flags = [f"--config.file={config}", f"--storage.tsdb.path={servers.directory / 'tsdb'}"]
    prometheus = servers.spawn("prometheus", "prometheus", *flags, f"--web.listen-address={address}")
    prometheus.until("it is ready", lambda: fetch(f"http://{address}/-/ready")[0] == 200)
    targets = [target for panel in json.loads(DASHBOARD.read_text())["panels"] for target in panel.get("targets", [])]
    targets = [target for target in targets if "quorate_traffic_" in target["expr"]]
    assert targets

    def has_data(target):
        query = re.sub(r"\$\w+", lambda variable: VARIABLES[variable[0]], target["expr"])
        legend = set(re.findall(r"{{(\w+)}}", target["legendFormat"]))
        text = fetch(f"http://{address}/api/v1/query?{urllib.parse.urlencode({'query': query})}")[1]
        results = json.loads(text)["data"]["result"]
        return any(math.isfinite(float(one["value"][1])) and legend <= set(one["metric"]) for one in results)

    with Service([server], "shop") as service:
        service.enter_context(service.client.register("shop", "127.0.0.1:3", version="1", ttl=600))
        tolerant = {"balance": {"algorithm": "weighted_random"}, "breaker": {"consecutive_failures": 1000}}
        apply(server, service.document(hold="1h") | tolerant | {"callers": {"verified": False, "deny": ["bot"]}})
        service.rollout("start")
        callers = [service.enter_context(quorate.Client(server.client)) for _ in range(3)]
        for caller in callers:
            caller.discover("shop")

        def call_and_look():
            for caller in callers * 20:
                pick = caller.pick("shop")
                pick.report(quorate.Outcome.FAIL if pick.id == "127.0.0.1:3" else quorate.Outcome.OK, latency=0.01)
            with contextlib.suppress(quorate.PermissionDeniedError):
                service.client.admit("shop", caller="default/bot").release()
            targets[:] = [target for target in targets if not has_data(target)]
            return not targets

        until("each query returns numbers", call_and_look)
