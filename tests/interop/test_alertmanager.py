"""Alerts in a real Alertmanager, and our webhook beside the one that it sends for the same alert."""

import json

from canary import FAST, apply, cli
from servers import TOOLS, fetch
from webhook import Webhook

PACKAGE = TOOLS / "alertmanager/usr"
#: Debian's build reads its templates from /usr/share, so it gets the package's in a mount namespace of its own.
MOUNTED = ("unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /usr/share && exec "$@"')
ALERTMANAGER = (*MOUNTED, PACKAGE / "share", PACKAGE / "bin/prometheus-alertmanager")


def test_alertmanager_takes_an_alert_and_its_resolution_and_forwards_them_in_our_format(servers):
    ours, theirs, address = Webhook(servers), Webhook(servers), servers.address()
    route = {"receiver": "mock", "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s"}
    config = servers.directory / "alertmanager.yml"
    config.write_text(
        json.dumps({"route": route, "receivers": [{"name": "mock", "webhook_configs": [{"url": theirs.url}]}]})
    )
    flags = [f"--config.file={config}", f"--storage.path={servers.directory / 'alertmanager'}"]
    manager = servers.spawn(
        "alertmanager", *ALERTMANAGER, *flags, f"--web.listen-address={address}", "--cluster.listen-address="
    )
    manager.until("it is ready", lambda: fetch(f"http://{address}/-/ready")[0] == 200)
    server = servers.start("serve", *FAST, "--alertmanager", address, "--alert-webhook", ours.url)

    apply(server, {"service": "shop/orders.v2", "alerts": {"min_healthy": 1, "labels": {"team": "checkout"}}})
    for status in ("firing", "resolved"):
        own, forwarded = (one.wait(status, service="orders.v2") for one in (ours, theirs))
        assert own.keys() == forwarded.keys()
        for field in ("labels", "annotations", "generatorURL"):
            assert own[field] == forwarded[field]
        own, forwarded = (one.accepted[-1]["body"] for one in (ours, theirs))
        assert own.keys() == forwarded.keys()
        for field in own.keys() - {"alerts", "receiver", "externalURL"}:
            assert own[field] == forwarded[field]
        server.http("/v1/services/orders.v2/instances/127.0.0.1:1?namespace=shop", '{"ttl_ms": 600000}', method="PUT")
    assert json.loads(fetch(f"http://{address}/api/v2/alerts")[1]) == []

    cli(server, "alerts", "test")
    theirs.wait("firing", alertname="TestAlert")
