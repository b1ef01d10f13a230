"""Arguments as people type them, and the environment variables."""

from datetime import timedelta

import pytest
import quorate
from servers import Server


@pytest.mark.parametrize("ttl", ["1m30s", "90", " 1.5 MIN", timedelta(seconds=90)])
def test_a_time_may_be_text_or_a_timedelta(client: quorate.Client, name: str, ttl: str | timedelta) -> None:
    with client.lease(ttl) as lease:
        assert lease.ttl == 90
    with client.register(name, "127.0.0.1:1", ttl=ttl, status="UP"):  # type: ignore[arg-type]
        assert client.discover(name, timeout=ttl).instances[0].ttl == 90


def test_an_invalid_time_is_reported_with_its_cause(client: quorate.Client) -> None:
    with pytest.raises(quorate.InvalidArgumentError, match="30, has no unit"):
        client.lease("1m30")
    with pytest.raises(quorate.InvalidArgumentError, match="non-negative"):
        client.lease(timedelta(seconds=-1))
    with pytest.raises(TypeError, match="timedelta"):
        client.lease([30])  # type: ignore[arg-type]


def test_a_weight_and_a_switch_may_be_text(server: Server, name: str) -> None:
    with quorate.Client(server.client, majority="Yes", request_timeout=50) as client:
        with client.register(name, "127.0.0.1:1", weight=" 300"):
            assert client.discover(name).instances[0].weight == 300
        with pytest.raises(quorate.InvalidArgumentError, match="weight"):
            client.register(name, "127.0.0.1:1", weight="heavy")
    with pytest.raises(quorate.InvalidArgumentError, match="majority"):
        quorate.Client(server.client, majority="perhaps")


def test_balancer_settings_may_be_text() -> None:
    settings: dict[str, float | str | timedelta] = {
        "panic_threshold": "30%",
        "outlier_enabled": "false",
        "breaker_backoff_ms": timedelta(seconds=2),
    }
    quorate.Client("127.0.0.1:1", balancer=settings, request_timeout="1m").close()
    for time in ("2d", timedelta(days=2)):
        with pytest.raises(quorate.InvalidArgumentError, match="got 172800000"):
            quorate.Client("127.0.0.1:1", balancer={"breaker_backoff_ms": time})


def test_the_environment_counts_only_without_servers(
    server: Server, nowhere: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("QUORATE_ENDPOINTS", f"{nowhere}, {server.client},")
    monkeypatch.setenv("QUORATE_NAMESPACE", name)
    with quorate.Client(request_timeout=50) as client:
        assert client.discover("web").namespace == name
    monkeypatch.setenv("QUORATE_ENDPOINTS", nowhere)
    with quorate.Client(f"{nowhere},{server.client}", request_timeout=50) as client:
        assert client.discover("web").namespace == "default"
