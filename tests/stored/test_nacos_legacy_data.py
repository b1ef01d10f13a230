"""A beta that is stored as a paused release can be ended, and an update that is stored as overrides can be undone.

Release 0.5.0 is the last that can write the fixture. With PYTHONPATH=../harness:../frontends:../governance:
QUORATE_BINARY=RELEASED_SERVER python test_nacos_legacy_data.py nacos-legacy/NAME.tar.xz
"""

import contextlib
import types
from collections.abc import Iterator
from pathlib import Path

import observe
import pytest
from migration_support import Nacos, nacos_address
from nacos_grpc import Connection
from servers import temporary_servers, until

ARCHIVE = Path(__file__).parent / "nacos-legacy/cluster-version-8.tar.xz"


@contextlib.contextmanager
def serving(*flags: str) -> Iterator[tuple[str, Nacos, Connection]]:
    """The connection is from the address that the betas name."""
    with temporary_servers() as servers:
        api = Nacos(nacos_address(servers))
        with observe.serving("data", "--listen-nacos", api.address, "--registry-warm-up", "0s", *flags) as address:
            until("it is ready", lambda: api.http("GET", "v1/console/health/readiness")[0] == 200)
            yield address, api, Connection(servers, types.SimpleNamespace(nacos=api.address), ip="192.0.2.1")


@pytest.fixture(autouse=True)
def data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    observe.extract(ARCHIVE)


def test_a_beta_is_stopped_or_its_content_is_published() -> None:
    with serving() as (_, api, client):
        for name in "stopped", "published":
            beta = api.json("GET", "v1/cs/configs", dataId=name, beta="true")["data"]
            assert (beta["content"], beta["betaIps"]) == ("beta", "192.0.2.1")
            assert (client.content(name), api.content(name)) == ("beta", "main")
        api.text("DELETE", "v1/cs/configs", dataId="stopped", beta="true")
        api.publish("published", "beta")
        for name, content in ("stopped", "main"), ("published", "beta"):
            assert client.content(name) == api.content(name) == content
            api.publish(name, "next")
            assert client.content(name) == "next"


def test_an_update_clears_the_overrides_of_the_fields_that_it_sets() -> None:
    def weights() -> list[float]:
        return [one["weight"] for one in api.hosts("web").values()]

    with serving() as (address, api, client):
        assert client.register("web", 1)["success"]
        assert (weights(), len(observe.cli(address, "override"))) == ([], 2)
        api.instance("PATCH", "web", 1, enabled="true")
        until("it is enabled", lambda: weights() == [5])
        api.instance("PUT", "web", 1, weight=2)
        until("it has the new weight", lambda: weights() == [2])
        assert observe.cli(address, "override") == []
        observe.assert_takes_writes(address)


def test_what_was_published_in_the_namespace_default_is_in_the_public_one() -> None:
    with serving() as (_, api, _):
        assert [api.content("spaced", tenant=one) for one in ("public", "default")] == ["1", 404]


if __name__ == "__main__":
    with observe.writing_fixture("data"), serving("--protocol-rules", "legacy") as (_, api, client):
        for name in "stopped", "published":
            api.publish(name, "main")
            client.listen(name, "")
            api.publish(name, "beta", betaIps="192.0.2.1")
        api.publish("spaced", "1", tenant="default")
        client.register("web", 1)
        api.instance("PUT", "web", 1, enabled="false", weight=5)
