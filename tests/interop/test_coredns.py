"""CoreDNS serves the records that its etcd plugin reads from Quorate."""

import json

import dns.exception
import dns.message
import dns.query
import dns.rcode
from servers import TOOLS


def test_coredns_follows_records_leases_and_a_lost_member(servers):
    lost, server, _ = members = servers.cluster("quorate-etcd", 3)
    host, port = servers.address().split(":")
    endpoints = " ".join(member.url for member in members)
    plugins = f"bind {host}\nerrors\netcd {{\nendpoint {endpoints}\n}}"
    (servers.directory / "Corefile").write_text(f"example.test:{port} {{\n{plugins}\n}}\n")
    coredns = servers.spawn("coredns", TOOLS / "coredns/coredns")

    def resolve(kind="A"):
        question = dns.message.make_query("web.example.test", kind)
        try:
            response = dns.query.tcp(question, host, port=int(port), timeout=10)
        except (OSError, EOFError, dns.exception.Timeout):
            return None
        records = sorted(record.to_text() for records in response.answer for record in records)
        return records or dns.rcode.to_text(response.rcode())

    def put(name, address, *options):
        server.etcdctl("put", f"/skydns/test/example/web/{name}", json.dumps({"host": address, "port": 80}), *options)

    coredns.until("the name is unknown", lambda: resolve() == "NXDOMAIN")
    lease = server.etcdctl("lease", "grant", "600").stdout.split()[1]
    put("a", "192.0.2.1")
    put("b", "192.0.2.2", f"--lease={lease}")
    assert resolve() == ["192.0.2.1", "192.0.2.2"]
    assert resolve("SRV") == ["10 50 80 a.web.example.test.", "10 50 80 b.web.example.test."]
    server.etcdctl("lease", "revoke", lease)
    assert resolve() == ["192.0.2.1"]

    lost.kill()
    server.wait()
    put("a", "192.0.2.3")
    coredns.until("it serves the new address", lambda: resolve() == ["192.0.2.3"])
