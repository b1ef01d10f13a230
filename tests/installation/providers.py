"""Registers an instance through one API, and keeps it alive as that API's clients do."""

import contextlib
import random
import threading

from apis import CLIENT, CONSUL, EUREKA, NACOS, Failed, expect, request, retry, unless_absent


class Provider:
    #: Whether an edge node serves the API, and whether the server can supply the host.
    at_edge = takes_port_only = False

    def __init__(self, app, instance, port_only):
        self.app, self.one = app, instance
        self.host = "" if port_only and self.takes_port_only else instance.host

    def send(self, port, *arguments, how=request):
        nodes = [self.app.edge] if self.at_edge and self.app.edge else self.app.cluster.working()
        expect(nodes, "no member works")
        return how(random.choice(nodes), port, *arguments, source=self.app.host)

    def start(self):
        retry(f"{self.one.api} registration fails", self.register)

    def stop(self):
        retry(f"{self.one.api} deregistration fails", self.deregister)

    def fall_silent(self):
        self.stop()


class Persistent(Provider):
    def register(self):
        self.app.cluster.command(f"persistent add {self.one.service} {self.one.address} --zone {self.one.zone}")

    def deregister(self):
        self.send(CLIENT, "DELETE", f"/v1/services/{self.one.service}/persistent/{self.one.address}", how=unless_absent)


class Sdk(Provider):
    takes_port_only = True

    def register(self):
        self.app.call("register", self.one.service, self.host, self.one.port, self.one.zone)

    def deregister(self):
        self.app.call("deregister", self.one.service, self.one.port)


class Consul(Provider):
    """Its ID repeats on other hosts. Beside an edge node, its check's target listens only on loopback."""

    at_edge = takes_port_only = True

    @property
    def id(self):
        return f"{self.one.service}-{self.one.port}"

    def register(self):
        self.app.call("set_health", self.id, True)
        check = {"HTTP": f"http://{self.app.health}:9000/{self.id}", "Status": "passing"}
        self.register_with(check | {"Interval": "1s", "Timeout": "5s"})

    def register_with(self, check: dict[str, str]) -> None:
        body = {"ID": self.id, "Name": self.one.service, "Address": self.host, "Port": self.one.port, "Check": check}
        self.send(CONSUL, "PUT", "/v1/agent/service/register", body | {"Meta": {"zone": self.one.zone}})

    def deregister(self):
        self.send(CONSUL, "PUT", f"/v1/agent/service/deregister/{self.id}", how=unless_absent)

    def fall_silent(self):
        self.app.call("set_health", self.id, False)


class Leased(Provider):
    """Sends heartbeats, and registers again if the server does not know the instance."""

    def start(self):
        super().start()
        self.ended, self.thread = threading.Event(), threading.Thread(target=self.keep, daemon=True)
        self.thread.start()

    def keep(self):
        while not self.ended.wait(2):
            with contextlib.suppress(Failed):
                if not self.heartbeat():
                    self.register()

    def fall_silent(self):
        self.ended.set()
        self.thread.join()

    def stop(self):
        self.fall_silent()
        super().stop()


class ConsulOnce(Leased, Consul):
    """Registers once with a TTL check, as most of Consul's clients do. A critical minute removes it."""

    def register(self) -> None:
        check = {"TTL": "10s", "Status": "passing", "DeregisterCriticalServiceAfter": "1m"}
        self.register_with(check)

    def heartbeat(self) -> bool:
        self.send(CONSUL, "PUT", f"/v1/agent/check/pass/service:{self.id}")
        return True


class Http(Leased):
    at_edge = takes_port_only = True

    def call(self, method, suffix="", body=None):
        path = f"/v1/services/{self.one.service}/instances/{self.one.address}{suffix}"
        return self.send(CLIENT, method, path, body, how=unless_absent)

    def register(self):
        address = f"{self.host or '0.0.0.0'}:{self.one.port}"
        self.call("PUT", body={"address": address, "zone": self.one.zone, "ttl": "15s"})

    def heartbeat(self):
        return self.call("POST", "/heartbeat") is not None

    def deregister(self):
        self.call("DELETE")


class Nacos(Leased):
    def call(self, method, suffix=""):
        query = f"serviceName={self.one.service}&ip={self.host}&port={self.one.port}&clusterName={self.one.zone}"
        return self.send(NACOS, method, f"/nacos/v1/ns/instance{suffix}?{query}")

    def register(self):
        self.call("POST")

    def heartbeat(self):
        return self.call("PUT", "/beat")["code"] == 10200

    def deregister(self):
        self.call("DELETE")


class Eureka(Leased):
    def call(self, method, suffix, body=None):
        return self.send(EUREKA, method, f"/eureka/apps/{self.one.service.upper()}{suffix}", body, how=unless_absent)

    def register(self):
        fields = {"instanceId": self.one.address, "app": self.one.service.upper(), "vipAddress": self.one.service}
        fields |= {"hostName": self.host, "ipAddr": self.host, "port": {"$": self.one.port, "@enabled": "true"}}
        fields |= {"dataCenterInfo": {"name": "MyOwn"}, "leaseInfo": {"durationInSecs": 15, "renewalIntervalInSecs": 5}}
        self.call("POST", "", {"instance": fields | {"metadata": {"zone": self.one.zone}}})

    def heartbeat(self):
        return self.call("PUT", f"/{self.one.address}") is not None

    def deregister(self):
        self.call("DELETE", f"/{self.one.address}")


PROVIDERS = {kind.__name__.lower(): kind for kind in (Persistent, Sdk, Consul, ConsulOnce, Http, Nacos, Eureka)}
