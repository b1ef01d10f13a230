"""Builds Kubernetes objects, and runs `quorate sync kubernetes`. Nothing connects to the endpoints' addresses."""

import json

from exposition import total
from servers import QUORATE, fetch, until


def endpoint(number, pod=None, zone=None, **conditions):
    """The endpoint at 192.0.2.NUMBER, or at an address that is given as text."""
    found = {"addresses": [number if isinstance(number, str) else f"192.0.2.{number}"], "conditions": conditions}
    return found | ({"zone": zone} if zone else {}) | ({"targetRef": {"kind": "Pod", "name": pod}} if pod else {})


def endpoint_slice(namespace, name, *endpoints, ports=None, labels=None, family="IPv4"):
    """A slice of the Service whose name precedes the first dash of `name`."""
    labels = {"kubernetes.io/service-name": name.split("-")[0]} | (labels or {})
    return {
        "kind": "EndpointSlice",
        "metadata": {"namespace": namespace, "name": name, "labels": labels},
        "addressType": family,
        "ports": [{"name": name, "port": port} for name, port in (ports or {"": 80}).items()],
        "endpoints": list(endpoints) or None,
    }


def pod(namespace, name, labels):
    spec = {"containers": [{"name": "main", "image": "none"}]}
    return {"kind": "Pod", "metadata": {"namespace": namespace, "name": name, "labels": labels}, "spec": spec}


def kubeconfig(path, cluster, user):
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    path.write_text(json.dumps(config, indent="\t"))
    return path


def instances(server, namespace, service):
    """The instances that consumers see, by address."""
    status, text = server.http(f"/v1/services/{service}?namespace={namespace}")
    assert status == 200, text
    return {one["address"]: one for one in json.loads(text)["instances"]}


def expect(server, namespace, service, *numbers):
    """Waits until a service has exactly the instances at these addresses of 192.0.2.0/24, and returns them."""
    wanted, found = {f"192.0.2.{number}" for number in numbers}, {}

    def matches():
        found.clear()
        found.update(instances(server, namespace, service))
        return {address.split(":")[0] for address in found} == wanted

    until(f"{service} has the instances {numbers}", matches)
    return found


class Sync:
    """A running copy. `config` is the value of KUBECONFIG."""

    def __init__(self, servers, server, config, *flags, env=None):
        self.address = servers.address()
        own = ["--endpoints", server.url, "--metrics-listen", self.address]
        name, env = f"sync-{self.address.split(':')[1]}", {"KUBECONFIG": str(config)} | (env or {})
        self.program = servers.spawn(name, QUORATE, "sync", "kubernetes", *flags, *own, env=env)
        self.program.until("it serves its probes", lambda: self.http("/livez")[0] == 200)

    def http(self, path):
        return fetch(f"http://{self.address}{path}")

    def metric(self, name):
        return total(self, f"quorate_sync_{name}")

    def until_synced(self):
        self.program.until("it has caught up", lambda: self.metric("synced"))
        return self

    def until_logged(self, text):
        self.program.until(f"it logs {text!r}", lambda: text in self.program.output())
