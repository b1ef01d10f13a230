"""The fields, gray versions and namespaces of Nacos's configurations open unchanged, and reach a standby.

To write a release's fixture, with PYTHONPATH=../harness:../frontends:../governance:
QUORATE_BINARY=RELEASED_SERVER python test_nacos_data.py nacos/NAME.tar.xz
"""

import contextlib
import json
from pathlib import Path

import observe
import pytest
from migration_support import Nacos, nacos_address
from servers import fetch, temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("nacos/*.tar.xz"))
NAME = "." + "n" * 250
FIELDS = {"type": "yaml", "appName": "shop", "desc": "é", "configTags": "a,b", "encryptedDataKey": "k"}


@contextlib.contextmanager
def serving(directory):
    with temporary_servers() as servers:
        api = Nacos(nacos_address(servers))
        with observe.serving(directory, "--listen-nacos", api.address, "--registry-warm-up", "0s") as address:
            until("it is ready", lambda: api.http("GET", "v1/console/health/readiness")[0] == 200)
            yield address, api


def check(address, api):
    [found] = api.json("GET", "v1/cs/configs", search="blur", appName="shop")["pageItems"]
    assert (FIELDS | {"dataId": NAME, "content": "a: ${secret:x}"}).items() < found.items()
    readers = {}, {"Vipserver-Tag": "blue"}, {"X-Real-IP": "192.0.2.1"}
    assert [api.content("a.yaml", headers=headers) for headers in readers] == ["a: [", "a: tag", "a: beta"]
    read = json.loads(fetch(f"http://{address}/v1/configs/a.yaml/content?values=true")[1])
    assert (read["values"], "not valid yaml" in read["warning"]) == ({"a": "1"}, True)
    empty = api.json("GET", "v2/console/namespace", namespaceId="empty")["data"]
    assert (empty["namespaceShowName"], empty["namespaceDesc"]) == ("Empty", "d")


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_configurations_open(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    with serving("data") as source, serving("restored") as restored, serving("standby") as standby:
        observe.run(observe.QUORATE, "mirror", "--from", source[0], "--to", standby[0], "--once")
        for one in source, restored, standby:
            check(*one)
        for address, _ in source, restored:
            observe.assert_takes_writes(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db"), serving("data") as (address, api):
        api.text("POST", "v2/console/namespace", namespaceId="empty", namespaceName="Empty", namespaceDesc="d")
        api.publish(NAME, "a: ${secret:x}", **FIELDS)
        api.publish("a.yaml", "a: 1")
        api.publish("a.yaml", "a: tag", tag="blue")
        api.publish("a.yaml", "a: beta", betaIps="192.0.2.1")
        api.publish("a.yaml", "a: [")
        observe.cli(address, "snapshot", "save", "backup.db")
