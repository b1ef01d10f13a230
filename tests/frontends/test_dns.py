"""`--listen-dns`, with dnspython as the client."""

import contextlib
import socket
import struct

import dns.flags
import dns.message
import dns.opcode
import dns.query
import dns.rcode
import listed
import pytest
from host_names import HostNames
from listed import deregister, register
from replicas import until_copied
from servers import QUORATE, TIMEOUT, run, until


@pytest.fixture(scope="module")
def server(module_servers):
    names = {"db.example.test.": ["192.0.2.1", "192.0.2.2", "2001:db8::1"], "four.example.test.": ["192.0.2.4"]}
    names = HostNames(module_servers, names | {"broken.example.test.": "SERVFAIL", "slow.example.test.": "silent"})
    return listed.start(module_servers, "--dns-resolver", names.address)


def send(server, query, tcp=False):
    host, port = server.dns
    return (dns.query.tcp if tcp else dns.query.udp)(query, host, TIMEOUT, port, one_rr_per_rrset=True)


def ask(server, name, kind="A", tcp=False, **options):
    return send(server, dns.message.make_query(name, kind, **options), tcp)


def code(response):
    return dns.rcode.to_text(response.rcode())


def texts(section):
    return sorted(record.to_text() for records in section for record in records)


def answers(server, name, kind="A", **options):
    return texts(ask(server, name, kind, **options).answer)


def weights(server, service):
    return {one[0].port: one[0].weight for one in ask(server, f"{service}.service.quorate", "SRV").answer}


def reason(server, name):
    response = ask(server, name, use_edns=0)
    return f"{code(response)}: {response.options[0].text}"


def metric(server, series):
    lines = server.http("/metrics")[1].splitlines()
    return next(int(line.split()[-1]) for line in lines if line.startswith(series + " "))


@pytest.mark.parametrize("tcp", [False, True])
def test_addresses_and_weighted_srv_records_whose_targets_resolve(server, tcp):
    register(server, "web", "10.0.0.5:80")
    register(server, "web", "10.0.0.5:81", weight=300)
    register(server, "web", "[fd00::1]:82", id="six", weight=60)
    assert answers(server, "web.service.quorate", tcp=tcp) == ["10.0.0.5"]
    assert answers(server, "web.service.quorate", "AAAA", tcp=tcp) == ["fd00::1"]
    response = ask(server, "web.service.quorate", "SRV", tcp)
    assert dns.flags.to_text(response.flags) == "QR AA RD"
    assert texts(response.answer) == [
        "1 13107 82 fd000000000000000000000000000001.addr.quorate.",
        "1 21845 80 0a000005.addr.quorate.",
        "1 65535 81 0a000005.addr.quorate.",
    ]
    assert texts(response.additional) == ["10.0.0.5", "fd00::1"]
    for glue in response.additional:
        assert answers(server, glue.name, glue.rdtype, tcp=tcp) == texts([glue])


@pytest.mark.parametrize(
    "name, address",
    [
        ("cart.service", "10.0.1.1"),
        ("cart.default.svc", "10.0.1.1"),
        ("_cart._tcp.service", "10.0.1.1"),
        ("_http._tcp.cart.service", "10.0.1.1"),
        ("cart.service.shop.ns", "10.0.1.2"),
        ("_cart._tcp.service.shop.ns", "10.0.1.2"),
        ("_grpc._tcp.cart.shop.svc", "10.0.1.2"),
        ("cart.v2.service", "10.0.1.3"),
        ("pkg.orders.service.eu.west.ns", "10.0.1.4"),
    ],
)
def test_every_form_of_a_name_in_any_letter_case(server, name, address):
    register(server, "Cart", "10.9.9.9:80")
    register(server, "cart", "10.0.1.1:80")
    register(server, "cart", "10.0.1.2:80", "shop")
    register(server, "cart.v2", "10.0.1.3:80")
    register(server, "pkg.Orders", "10.0.1.4:80", "EU.west")
    until("the name resolves", lambda: answers(server, f"{name}.quorate") == [address])
    (records,) = ask(server, f"{name}.quorate".title()).answer
    assert (records.name.to_text(), texts([records])) == (f"{name}.quorate.".title(), [address])


@pytest.mark.parametrize(
    "name, kind, expected",
    [
        ("four.service.quorate", "AAAA", "NOERROR"),
        ("four.service.quorate", "TXT", "NOERROR"),
        ("0a000001.addr.quorate", "AAAA", "NOERROR"),
        ("quorate", "A", "NOERROR"),
        ("service.quorate", "A", "NOERROR"),
        ("_tcp.service.quorate", "A", "NOERROR"),
        ("shop.ns.quorate", "A", "NOERROR"),
        ("shop.svc.quorate", "A", "NOERROR"),
        ("nobody.service.quorate", "SRV", "NXDOMAIN"),
        ("four.service.other.ns.quorate", "A", "NXDOMAIN"),
        (r"\255\032.service.quorate", "A", "NXDOMAIN"),
        ("+a000001.addr.quorate", "A", "NXDOMAIN"),
        ("four.quorate", "A", "NXDOMAIN"),
    ],
)
def test_a_negative_response_has_the_soa_record(server, name, kind, expected):
    register(server, "four", "10.0.0.1:80")
    response = ask(server, name, kind)
    assert (code(response), response.answer) == (expected, [])
    assert response.authority == ask(server, "quorate", "SOA").answer != []


def test_host_names_become_srv_targets_and_addresses_but_never_a_cname(server):
    register(server, "db", "DB.example.test:5432")
    assert answers(server, "db.service.quorate", "SRV") == ["1 65535 5432 db.example.test."]
    for tcp in (False, True):
        assert answers(server, "db.service.quorate", tcp=tcp) == ["192.0.2.1", "192.0.2.2"]
    assert answers(server, "db.service.quorate", "AAAA") == ["2001:db8::1"]
    assert answers(server, "db.service.quorate", "CNAME") == []
    register(server, "db", "localhost:5432")
    assert answers(server, "db.service.quorate") == ["127.0.0.1"]


@pytest.mark.parametrize(
    "service, hosts, kind, expected",
    [
        ("v4", ["four.example.test"], "AAAA", "NOERROR"),
        ("gone", ["gone.example.test"], "A", "NOERROR"),
        ("failing", ["broken.example.test", "gone.example.test"], "A", "SERVFAIL"),
        ("timeout", ["slow.example.test"], "A", "SERVFAIL"),
        ("spare", ["broken.example.test", "gone.example.test", "four.example.test"], "A", ["192.0.2.4"]),
        ("alias", ["aliased.service.quorate"], "A", ["192.0.2.4"]),
        ("hex", ["0a000005.addr.quorate"], "A", ["10.0.0.5"]),
        ("cycle", ["cycle.service.quorate"], "A", "NOERROR"),
    ],
)
def test_a_host_name_without_an_address_gives_way_to_the_next(server, service, hosts, kind, expected):
    register(server, "aliased", "four.example.test:80")
    for host in hosts:
        register(server, service, f"{host}:80")
    for _ in hosts * len(hosts):
        response = ask(server, f"{service}.service.quorate", kind)
        assert (texts(response.answer) or code(response)) == expected


def test_the_parents_of_a_name_with_dots_exist(server):
    register(server, "Books.eu.v7.metrics", "10.0.7.1:80", "deep")
    parents = ["eu.v7.metrics", "v7.metrics", "metrics", "books.eu.v7", "eu.v7", "v7"]
    until("they exist", lambda: {code(ask(server, f"{name}.deep.svc.quorate")) for name in parents} == {"NOERROR"})
    for name in ["books.deep", "eu.deep", "7.deep", "v.deep", "v7.default", "_v7._tcp.deep", "_http._tcp.v7.deep"]:
        assert code(ask(server, f"{name}.svc.quorate")) == "NXDOMAIN", name
    for protocol in ("_tcp", "_udp"):
        zone = f"{protocol}.deep.svc.quorate"
        assert ask(server, f"_books.eu.v7.metrics.{zone}", "SRV").answer[0][0].port == 80
        for name, expected in [*((name, "NOERROR") for name in parents[:3]), ("v8", "NXDOMAIN"), ("_a.v7", "NXDOMAIN")]:
            response = ask(server, f"{name}.{zone}", "SRV")
            assert (code(response), response.answer) == (expected, []), name


def test_only_instances_that_take_calls_are_listed_and_overrides_apply(server):
    for port, fields in enumerate([{}, {}, {"status": "draining"}, {"status": "down"}, {"weight": 0}], 1):
        register(server, "pay", f"10.0.2.{port}:{port}", **fields)
    assert weights(server, "pay") == {1: 65535, 2: 65535}
    server.quorate("override", "weight", 20, "--host", "10.0.2.1")
    until("the weight is overridden", lambda: weights(server, "pay") == {1: 13107, 2: 65535})
    server.quorate("override", "out", "--host", "10.0.2.2")
    until("the instance is out", lambda: weights(server, "pay") == {1: 65535})
    deregister(server, "pay", "10.0.2.1:1")
    assert code(ask(server, "pay.service.quorate")) == "NXDOMAIN"


def test_a_split_reaches_the_weights(server):
    for port, (version, weight) in enumerate([(1, 100), (1, 200), (2, 100), (2, 100), (3, 100)], 1):
        register(server, "orders", f"10.0.3.1:{port}", version=version, weight=weight)

    def shares():
        found = weights(server, "orders")
        return {port: round(100 * weight / sum(found.values())) for port, weight in found.items()}

    assert shares() == {1: 17, 2: 33, 3: 17, 4: 17, 5: 17}
    listed.split(server, "orders", 90, 10)
    until("the split applies", lambda: shares() == {1: 30, 2: 60, 3: 5, 4: 5})
    listed.split(server, "orders", 0, 100)
    until("the canary has everything", lambda: shares() == {3: 50, 4: 50})


def test_a_large_service_is_truncated_to_the_offered_size(server):
    for number in range(40):
        register(server, "big", f"10.0.4.{number}:80")
    series = 'quorate_dns_truncated_responses_total{transport="udp"}'
    before = metric(server, series)
    for options, count in [({}, 11), ({"payload": 1232}, 28), ({"payload": 4096}, 40), ({"tcp": True}, 40)]:
        response = ask(server, "big.service.quorate", "SRV", **options)
        assert (len(response.answer), bool(response.flags & dns.flags.TC)) == (count, count < 40)
        assert response.edns == (0 if "payload" in options else -1)
    assert metric(server, series) == before + 2


def test_what_is_not_a_query_of_the_zone_is_rejected(server):
    series = 'quorate_dns_responses_total{transport="udp",code="REFUSED"}'
    before = metric(server, series)
    assert reason(server, "example.com").startswith("REFUSED: the name is outside --dns-domain")
    assert code(ask(server, "web.service.quorate", rdclass="CH")) == "REFUSED"
    assert metric(server, series) == before + 2
    assert code(ask(server, "quorate", "AXFR", tcp=True)) == "REFUSED"
    assert code(ask(server, "web.service.quorate", use_edns=1)) == "BADVERS"
    notify = dns.message.make_query("quorate", "SOA")
    notify.set_opcode(dns.opcode.NOTIFY)
    assert code(send(server, notify)) == "NOTIMP"

    query = dns.message.make_query("quorate", "SOA", id=7)
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(TIMEOUT)
        for packet in [b"", b"short", send(server, notify).to_wire(), query.to_wire()[:-3]]:
            client.sendto(packet, server.dns)
        response = dns.message.from_wire(client.recv(512))
    assert (response.id, code(response)) == (7, "FORMERR")


def test_tcp_carries_pipelined_queries_and_bounds_its_connections(servers):
    server = listed.start(servers, "--max-connections", 8, "--dns-domain", "SD.Example.", "--dns-ttl", 30)
    register(server, "web", "10.0.0.5:80")
    queries = [dns.message.make_query("web.service.sd.example", kind) for kind in ("A", "SRV", "SOA")]
    for _ in range(2):
        client = servers.enter_context(socket.create_connection(server.dns, TIMEOUT))
        client.sendall(b"".join(query.to_wire(prepend_length=True) for query in queries))
        responses = [dns.query.receive_tcp(client)[0] for _ in queries]
        assert [response.id for response in responses] == [query.id for query in queries]
    assert responses[1].answer[0].to_text() == "web.service.sd.example. 30 IN SRV 1 65535 80 0a000005.addr.sd.example."
    assert responses[2].authority[0][0].minimum == 30

    with socket.create_connection(server.dns, TIMEOUT) as third:
        assert third.recv(1) == b""
    assert metric(server, "quorate_dns_connections_rejected_total") == 1
    client.sendall(struct.pack("!H", 60_000))
    assert client.recv(1) == b""

    def is_served():
        with contextlib.suppress(EOFError, ConnectionError):
            return send(server, queries[0], tcp=True).answer

    until("the closed connection has made room", is_served)


def test_queries_have_the_rights_of_the_configured_user(servers):
    server = listed.start(servers, "--dns-user", "dns", "--registry-warm-up", "0s")
    for service in ["web", "Orders", "secret", "Hidden"]:
        register(server, service, "10.0.0.5:80")
    assert answers(server, "secret.service.quorate") == ["10.0.0.5"]
    as_root = listed.enable_auth(server, "dns", "web", "Orders")
    for name in ["web", "orders"]:
        assert answers(server, f"{name}.service.quorate") == ["10.0.0.5"]
    for name in ["secret", "hidden", "nobody"]:
        assert "REFUSED: the user of --dns-user" in reason(server, f"{name}.service.quorate")
    as_root("user", "revoke-role", "dns", "dns")
    assert code(ask(server, "web.service.quorate")) == "REFUSED"

    assert server.stop() == 0
    server.command = [word for word in server.command if word not in ("--dns-user", "dns")]
    listed.with_dns(server.start())
    assert "REFUSED: authentication is enabled" in reason(server, "web.service.quorate")


def test_an_incomplete_view_is_a_failure_not_a_shorter_list(servers):
    server = listed.start(servers, "--registry-warm-up", "10m")
    for number in (1, 2):
        register(server, "web", f"10.0.0.{number}:80")
    assert len(answers(server, "web.service.quorate")) == 2
    server.stop()
    register(listed.with_dns(server.start()), "web", "10.0.0.1:80")
    for name in ["web", "nobody"]:
        assert "SERVFAIL: this server's view is incomplete" in reason(server, f"{name}.service.quorate")
    for query in ["", "?namespace=other", "?namespace=default&service=web"]:
        response = listed.call(server, "GET", f"/v1/prometheus/targets{query}")
        assert response.status_code == 503 and "incomplete" in response.text


def test_a_node_without_replicas_responds_without_a_quorum(servers):
    voter, doomed = servers.cluster("serve", 2)
    until_copied([voter, doomed])
    node = listed.start(servers, "--join", voter.peer, "--roles", "session", "--max-services-per-namespace", 5)
    until("the node holds no slot", lambda: metric(node, "quorate_registry_slots_held") == 0)
    register(voter, "web", "10.0.0.1:80")
    register(voter, "Orders", "10.0.0.2:80")
    until("the service resolves", lambda: answers(node, "orders.service.quorate") == ["10.0.0.2"])
    # Unknown names take no room from real ones.
    assert {code(ask(node, f"typo{number}.service.quorate")) for number in range(10)} == {"NXDOMAIN"}
    doomed.kill()
    register(voter, "web", "10.0.0.3:80")
    until("the change arrives", lambda: answers(node, "web.service.quorate") == ["10.0.0.1", "10.0.0.3"])
    until("Prometheus sees all", lambda: listed.call(node, "GET", "/v1/prometheus/targets").text.count("targets") == 3)
    voter.kill()
    until("the node is cut off", lambda: code(ask(node, "web.service.quorate")) == "SERVFAIL")
    assert listed.call(node, "GET", "/v1/prometheus/targets").status_code == 503


def test_unusable_settings_fail_before_anything_is_stored(tmp_path):
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        for flag, value, message in [
            ("--listen-dns", f"127.0.0.1:{taken.getsockname()[1]}", "cannot listen for DNS"),
            ("--listen-dns", "https://127.0.0.1:0", "expected HOST:PORT"),
            ("--dns-domain", "a..b", "expected a domain name"),
            ("--dns-resolver", "resolver.test", "expected an IP address"),
            ("--dns-ttl", "1500ms", "expected whole seconds"),
        ]:
            ports = ["--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]
            done = run(QUORATE, "serve", "--data-dir", tmp_path / "data", *ports, flag, value, check=False)
            assert done.returncode != 0 and message in done.stderr and flag in done.stderr
    assert not (tmp_path / "data").exists()


def test_a_ports_name_selects_its_service(server):
    register(server, "till", "10.0.5.1:80", "shop")
    register(server, "till.metrics", "10.0.5.1:9090", "shop")
    for name, port in [("metrics", 9090), ("http", 80)]:
        assert ask(server, f"_{name}._tcp.till.shop.svc.quorate", "SRV").answer[0][0].port == port


def test_port_zero_has_an_address_but_is_no_srv_record_or_target(server):
    register(server, "noport", "10.0.6.1:0")
    assert answers(server, "noport.service.quorate") == ["10.0.6.1"]
    assert weights(server, "noport") == {}
    assert answers(server, "noport.service.quorate", "ANY") == ["10.0.6.1"]
    assert listed.call(server, "GET", "/v1/prometheus/targets?service=noport").json() == []


def test_a_mistyped_user_is_logged_once(servers):
    server = listed.start(servers, "--dns-user", "dsn")
    listed.enable_auth(server, "dns", "web")
    for _ in range(3):
        assert "REFUSED: the user of --dns-user" in reason(server, "web.service.quorate")
    until("the user is logged", lambda: "dsn" in server.output(), timeout=10)
    assert server.output().count("refused a DNS query") == 1


def test_the_start_names_front_ends_and_unused_settings(servers, server):
    consul = servers.address()
    other = servers.start("serve", "--dns-user", "dns", "--listen-consul", consul)
    until("the banners appear", lambda: "Ctrl-C" in other.output() and "Ctrl-C" in server.output())
    assert f"\n  dns      127.0.0.1:{server.dns[1]}\n" in server.output()
    assert f"\n  consul   {consul}\n" in other.output() and "\n  dns " not in other.output()
    assert "no effect without --listen-dns" in other.output()
