"""The load of the churn test. Every step uses new names, and leaves nothing that the cluster must keep."""

import contextlib
import itertools
import json
import random
import socket
import struct
import threading

import dns.message
import dns.query
import dns.rcode
import quorate
from ads_client import EDS, Ads, node
from servers import TIMEOUT, fetch
from tcp_proxy import connect, proxy

PASSWORD = "password"
#: Replaces the log's tail of 64 MiB, and with it the log's cache, every 12 minutes.
VALUE_BYTES = 192 << 10
#: The changes that the catalog remembers. The audit log holds fewer.
CATALOG_JOURNAL = 4096


def reset(connection):
    """Closes with a TCP reset, as for a process that was killed with unread data."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


class Load(contextlib.ExitStack):
    """Turns authentication on. Each member needs `consul`, its address for Consul's API, and `dns`."""

    def __init__(self, members, seed):
        super().__init__()
        self.members, self.random, self.numbers, self.token = members, random.Random(seed), itertools.count(), None
        self.member = members[0]
        self.member.quorate("user", "add", "root", stdin=PASSWORD + "\n")
        self.member.quorate("auth", "enable")
        self.token = self.login("root")
        self.call("POST", "/v1/roles", {"name": "team"})
        self.call("PUT", "/v1/role/keys?name=team", {"rights": ["read", "write"], "key": "churn/", "prefix": True})
        rights = {"rights": ["discover", "register"], "namespace": "*", "service": "", "prefix": True}
        self.call("PUT", "/v1/role/services?name=team", rights)
        self.add_user("resident")
        # The rounds alone would not fill the journal in an hour. Each override makes two changes.
        for _ in range(CATALOG_JOURNAL // 2):
            self.override()
        self.token = self.login("root")
        # Connections that last for the whole run can leak too.
        self.residents = {member: self.enter_context(self.client("resident", member.client)) for member in members}
        self.users = [self.add_user(self.name()) for _ in range(2)]

    def round(self, number):
        """Runs the steps that are due, each on a random member. Those that leave bounded records run less often."""
        periods = {
            1: (self.keys, self.http_instances, self.dns_queries),
            2: (self.session, self.resident_session, self.dropped_requests),
            4: (self.consul_instances, self.xds_stream),
            8: (self.dropped_session, self.override),
            16: (self.policy, self.persistent_instance, self.traffic, self.replace_user),
        }
        for period, steps in periods.items():
            for offset, step in enumerate(steps):
                if (number + offset) % period == 0:
                    self.member = self.random.choice(self.members)
                    step()

    def name(self):
        """Long, so that a name that is kept weighs more."""
        return f"n{next(self.numbers)}-".ljust(60, "x")

    def call(self, method, path, body=None, token=None, url=None):
        headers = {"Authorization": f"Bearer {token}"} if (token := token or self.token) else {}
        status, text = fetch((url or self.member.url) + path, body and json.dumps(body), method, headers)
        assert status == 200, f"{method} {path}: {status} {text}"
        return text and json.loads(text)

    def login(self, user):
        return self.call("POST", "/v1/login", {"user": user, "password": PASSWORD})["token"]

    def add_user(self, name):
        self.call("POST", "/v1/users", {"name": name, "password": PASSWORD})
        self.call("PUT", f"/v1/user/role?name={name}&role=team")
        return name, self.login(name)

    def client(self, user, address, **options):
        return quorate.Client(address, user=user, password=PASSWORD, **{"request_timeout": TIMEOUT} | options)

    def replace_user(self):
        # A token expires on a member that has not seen it for two minutes.
        self.token = self.login("root")
        name, token = self.users.pop(0)
        self.call("PUT", f"/v1/services/{self.name()}/instances/127.0.0.1:1", {"ttl": "5s"}, token)
        self.call("DELETE", f"/v1/user?name={name}")
        self.users.append(self.add_user(self.name()))

    def keys(self):
        client, key = self.residents[self.member], f"churn/{self.name()}"
        revision = client.put(key, "").revision
        with client.watch(key, start_revision=revision) as watch, client.lease(60) as lease:
            client.put(key, self.random.randbytes(VALUE_BYTES), lease=lease)
            next(watch)
        with client.lock(f"churn/{self.name()}"):
            pass

    def http_instances(self):
        service, query, token = f"/v1/services/{self.name()}", f"?namespace={self.name()}", self.users[-1][1]
        self.call("PUT", f"{service}/instances/127.0.0.1:1{query}", {"ttl": "1m", "zone": self.name()}, token)
        self.call("GET", f"{service}{query}&select=zone={self.name()}", token=token)
        self.call("DELETE", f"{service}/instances/127.0.0.1:1{query}", token=token)
        expiring = {"address": "127.0.0.1:1", "ttl": "1s"}
        self.call("PUT", f"/v1/services/{self.name()}/instances/{self.name()}", expiring, token)

    def consul_instances(self):
        name, options = self.name(), {"token": self.users[-1][1], "url": f"http://{self.member.consul}"}
        service = {"Name": name, "Address": "127.0.0.1", "Port": 1, "Check": {"TTL": "1m"}}
        self.call("PUT", "/v1/agent/service/register", service, **options)
        self.call("PUT", f"/v1/agent/check/pass/service:{name}", **options)
        self.call("PUT", f"/v1/agent/service/deregister/{name}", **options)

    def dns_queries(self):
        for send in (dns.query.udp, dns.query.tcp):
            query = dns.message.make_query(f"{self.name()}.service.quorate", "SRV")
            response = send(query, self.member.dns[0], TIMEOUT, self.member.dns[1])
            assert response.rcode() in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN), response

    def session(self):
        service = self.name()
        options = {"namespace": self.name(), "selectors": {service: f"subset=1,zone={self.name()}"}}
        with self.client(self.users[-1][0], self.member.client, **options) as client:
            client.register(service, "127.0.0.1:1")
            client.discover(service)

    def resident_session(self):
        client = self.residents[self.member]
        # A client keeps its subscriptions up to a limit that an hour does not reach.
        watched = f"resident-{self.random.randrange(20)}"
        with client.register(self.name(), "127.0.0.1:1"), client.watch_service(watched) as events:
            next(events)

    def dropped_session(self):
        with proxy(self.member.client, close=reset) as address:
            client = self.client(self.users[-1][0], address)
            client.register(service := self.name(), "127.0.0.1:1", ttl=5)
            client.discover(service)
            revision = client.put(key := f"churn/{self.name()}", "", lease=client.lease(30)).revision
            next(watch := client.watch(key, start_revision=revision))
            client.try_lock(f"churn/{self.name()}", ttl=30)
        watch.close()
        # Closing waits for the server, which it no longer reaches.
        threading.Thread(target=client.close, daemon=True).start()

    def dropped_requests(self):
        headers = f"HTTP/1.1\r\nHost: {self.member.client}\r\nAuthorization: Bearer {self.users[-1][1]}\r\n"
        events, unfinished = connect(self.member.client), connect(self.member.client)
        unfinished.sendall(f"PUT /v1/services/{self.name()}/instances/a:1 {headers}Content-Length: 9\r\n\r\n".encode())
        events.sendall(f"GET /v1/services/{self.name()}/events {headers}\r\n".encode())
        assert (response := events.recv(4096)).startswith(b"HTTP/1.1 200"), response
        reset(events)
        reset(unfinished)

    def xds_stream(self):
        with contextlib.ExitStack() as stack:
            headers = [("authorization", f"Bearer {self.users[-1][1]}")]
            Ads(stack, self.member, node(self.name()), EDS, [self.name()], headers=headers).next()

    def override(self):
        override = {"target": {"service": self.name(), "instance": self.name()}, "effect": "out_of_service"}
        self.call("POST", "/v1/overrides", override)
        self.call("POST", "/v1/overrides/clear", override)

    def policy(self):
        service = self.name()
        self.call("POST", "/v1/policies", {"service": service, "call": {"timeout": "2s"}})
        self.call("DELETE", f"/v1/policies/{service}")

    def persistent_instance(self):
        path = f"/v1/services/{self.name()}/persistent/{self.name()}"
        self.call("PUT", path, {"instance": {"address": "127.0.0.1:1"}})
        self.call("DELETE", path)

    def traffic(self):
        with self.client(self.users[-1][0], self.member.client, caller=self.name()) as client:
            client.register(service := self.name(), "127.0.0.1:1")
            next(view for view in client.watch_service(service) if client.discover(service).instances)
            for outcome in (quorate.Outcome.OK, quorate.Outcome.FAIL):
                client.pick(service).report(outcome)
