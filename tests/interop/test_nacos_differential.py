"""The same random requests against r-nacos, over gRPC and HTTP."""

import json
import random
import types

import pytest
from migration_support import Nacos, cluster
from nacos_grpc import Connection
from rnacos_support import rnacos

#: Of an instance. Its other fields are ids, times and settings of the server that no client reads.
COMPARED = ["ip", "port", "weight", "healthy", "enabled", "ephemeral", "clusterName", "metadata"]


@pytest.fixture(scope="module")
def both(module_servers):
    address = rnacos(module_servers, RNACOS_NAMING_HEALTH_TIMEOUT_SECOND=600)
    return cluster(module_servers, 1)[0], types.SimpleNamespace(nacos=address)


def hosts(info):
    return sorted(json.dumps([one[name] for name in COMPARED], sort_keys=True) for one in info["hosts"])


def step(choose, namespace):
    """A function of both kinds of client, which returns what is compared."""
    name, group = choose("ab"), choose(["DEFAULT_GROUP", "G1"])
    content = choose(["1", "é\n", " a=b "])
    instance = {"ip": "127.0.0.1", "port": choose([1, 2]), "weight": choose([0.5, 2.0, 100.0])}
    service = {"serviceName": f"{name}.http", "groupName": group, "namespaceId": namespace}
    held = {"serviceName": f"{name}.grpc", "groupName": group, "namespace": namespace}
    config = {"dataId": name, "group": group, "tenant": namespace}
    whole = instance | {"port": 1, "healthy": True, "enabled": True, "ephemeral": True, "clusterName": "DEFAULT"}
    # One for each address: unlike Nacos, r-nacos keeps the old metadata when an address registers again over HTTP.
    metadata = json.dumps({"port": str(instance["port"]), "preserved.heart.beat.timeout": "600000"})

    def fields(response, *names):
        return [response.get(name) for name in ("class", "resultCode", *names)]

    def change(kind):
        return lambda _, rpc: fields(rpc.call("InstanceRequest", type=kind, instance=whole | {"metadata": {}}, **held))

    def query(_, rpc):
        response = rpc.call("ConfigQueryRequest", **config)
        return fields(response, "errorCode") + (
            fields(response, "content", "md5") if response["resultCode"] == 200 else []
        )

    def listen(_, rpc):
        contexts = [config | {"md5": md5}]
        return rpc.call("ConfigBatchListenRequest", listen=True, configListenContexts=contexts)["changedConfigs"]

    md5 = choose(["", "c4ca4238a0b923820dcc509a6f75849b"])
    steps = {
        "register": lambda api, _: api.http("POST", "v1/ns/instance", **service, **instance, metadata=metadata),
        "deregister": lambda api, _: api.http("DELETE", "v1/ns/instance", **service, **instance),
        "list": lambda api, _: hosts(api.json("GET", "v1/ns/instance/list", **service)),
        "hold": change("registerInstance"),
        "release": change("deregisterInstance"),
        "query": lambda _, rpc: hosts(rpc.call("ServiceQueryRequest", **held)["serviceInfo"]),
        "post": lambda api, _: api.http("POST", "v1/cs/configs", **config, content=content),
        "delete": lambda api, _: api.http("DELETE", "v1/cs/configs", **config),
        "get": lambda api, _: api.content(name, group, tenant=namespace),
        "publish": lambda _, rpc: fields(rpc.call("ConfigPublishRequest", **config, content=content, additionMap={})),
        "remove": lambda _, rpc: fields(rpc.call("ConfigRemoveRequest", **config)),
        "read": query,
        "listen": listen,
    }
    return choose(list(steps.items()))


@pytest.mark.parametrize("seed", range(5))
def test_random_requests_have_the_same_results(servers, both, seed):
    clients = [(Nacos(member.nacos), Connection(servers, member)) for member in both]
    choose = random.Random(seed).choice
    for number in range(400):
        name, request = step(choose, f"seed{seed}")
        assert request(*clients[0]) == request(*clients[1]), (number, name)
