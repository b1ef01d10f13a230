"""Nacos's own clients and Dubbo, on three members with users. Python's newest is in tests/frontends."""

import pytest
from jvms import java, spawn
from migration_support import EVERYTHING, PASSWORD, Nacos, cluster, secure
from nacos_grpc import Connection
from nacos_scenario import follow
from servers import ROOT, TIMEOUT, TOOLS, until


@pytest.mark.parametrize("name", ["nacos-java-1", "nacos-java-3"])
def test_java(servers, name):
    follow(servers, *java(name, "NacosClient"))


def test_go(servers):
    follow(servers, TOOLS / "nacos-go/client")


def test_node(servers):
    env = {"NODE_PATH": str(TOOLS / "nacos-node/node_modules")}
    follow(servers, "node", ROOT / "tests/interop/nacos/client.cjs", env=env, keeps_last=True)


def test_python_1_has_one_instance_with_its_default_arguments(servers, monkeypatch, tmp_path):
    def weights():
        return [one["weight"] for one in client.list_naming_instance("web")["hosts"]]

    monkeypatch.syspath_prepend(TOOLS / "nacos-python-1")
    from nacos import NacosClient

    members = cluster(servers, 3)
    client, other = (NacosClient(member.nacos, logDir=str(tmp_path)) for member in members[:2])
    instance = "web", "127.0.0.1", 1
    client.add_naming_instance(*instance, weight=3)
    until("it has spread", lambda: other.list_naming_instance("web")["hosts"])
    assert [one.send_heartbeat(*instance)["code"] for one in (other, client)] == [10200] * 2
    assert weights() == [3]
    client.modify_naming_instance(*instance, weight=5)
    until("it is updated", lambda: weights() == [5])
    client.remove_naming_instance(*instance)
    assert weights() == []


def test_the_first_list_after_a_restart_of_all_members_has_the_instance(servers):
    [member] = cluster(servers, 1)
    provider = spawn(servers, "provider", java("nacos-java-3", "NacosClient"), member.nacos, "app", PASSWORD)
    provider.until("it has started", lambda: Nacos(member.nacos).content("note", "G1") != 404)
    member.kill()
    member.start().wait()
    consumer = Connection(servers, member)
    assert consumer.call("SubscribeServiceRequest", serviceName="shop", subscribe=True)["errorCode"] == 503
    assert [host["port"] for host in consumer.push()["serviceInfo"]["hosts"]] == [7]


def test_dubbo_finds_a_new_provider_after_the_loss_of_each_member(servers):
    def provider():
        port = servers.address().split(":")[1]
        return port, spawn(servers, f"provider-{port}", dubbo, url, port)

    members = cluster(servers, 3)
    secure(members[0], app=(EVERYTHING, "*"))
    first, *others = (member.nacos for member in members)
    url = f"nacos://{first}?backup={','.join(others)}&username=app&password={PASSWORD}"
    dubbo = java("nacos-dubbo", "DubboPair")
    # 127.0.0.1 as one number, because Dubbo rejects the usual form.
    dubbo[1:1] = [f"-DDUBBO_IP_TO_{use}={0x7F000001}" for use in ("BIND", "REGISTRY")]
    port, program = provider()
    program.until("it provides", lambda: "is ready" in program.output(), 3 * TIMEOUT)
    consumer = spawn(servers, "consumer", dubbo, url)
    consumer.until("it calls the first", lambda: f"called={port}" in consumer.output(), 3 * TIMEOUT)
    for member in members:
        member.kill()
        member.start().wait()
    port, _ = provider()
    # The consumer exits at the first call that fails.
    consumer.until("it calls the second", lambda: f"called={port}" in consumer.output(), 3 * TIMEOUT)
