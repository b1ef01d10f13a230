"""A Spring Cloud Consul application with the guide's configuration."""

import pytest
from consul_support import Backend, agents, from_guide
from servers import TIMEOUT, TOOLS, fetch

SPRING = TOOLS / "consul-spring"


@pytest.mark.parametrize("has_users", [False, True], ids=["open", "secured"])
@pytest.mark.parametrize(("heartbeats", "kind"), [("false", "http"), ("true", "ttl")])
def test_spring_registers_calls_by_name_and_deregisters(servers, heartbeats, kind, has_users):
    [agent], address = agents(servers, 1, "--bcrypt-cost", "4"), servers.address()
    agent.register({"Name": "stock", "Port": Backend(servers, "in stock").port})
    agent.register({"Name": "stock", "ID": "ill", "Port": Backend(servers, "ill").port, "Check": {"TTL": "10m"}})
    # Spring reads it from the working directory.
    (servers.directory / "application.yml").write_text(from_guide("application.yml", {8500: agent.address}))
    settings = {
        "server.address": "127.0.0.1",
        "server.port": address.split(":")[1],
        "spring.cloud.consul.discovery.ip-address": "127.0.0.1",
        "spring.cloud.consul.discovery.health-check-interval": "1s",
        "spring.cloud.consul.discovery.heartbeat.enabled": heartbeats,
    }
    token = {"X_Consul_Token": "shop:secret"}
    if has_users:
        (password := servers.directory / "password").write_text("secret")
        for command in (
            "user add root",
            "user grant-role root root",
            f"user add-service shop --new-password-file {password}",
            "auth enable",
        ):
            agent.server.quorate(*command.split(), stdin="secret\n")
        settings["spring.cloud.consul.discovery.acl-token"] = token["X_Consul_Token"]
        settings["spring.cloud.consul.discovery.health-check-headers.X-Probe"] = "hush"
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{SPRING}/classes:{SPRING}/lib/*", "shop.Shop"]
    shop = servers.spawn("shop", *java, *(f"--{name}={value}" for name, value in settings.items()))

    shop.until("it is healthy", lambda: list(agent.statuses("shop", **token).values()) == ["passing"], 3 * TIMEOUT)
    assert [check["Type"] for check in agent.get("health/checks/shop", **token)] == [kind]
    assert {fetch(f"http://{address}/order") for _ in range(6)} == {(200, "in stock")}
    shop.stop()
    assert agent.statuses("shop", **token) == {}
    assert " ERROR " not in shop.output()
