"""kube-apiserver stores its objects in three members, over mutual TLS as kubeadm sets it up."""

import json
import ssl
import urllib.request

import pytest
from exposition import total
from servers import TIMEOUT, TOOLS, fetch, run, until

HEADERS = {"Authorization": "Bearer test-token", "Content-Type": "application/json"}
MAPS = "/api/v1/namespaces/default/configmaps"


@pytest.fixture
def tls(servers):
    """Writes a CA, and certificates for the servers and for clients. Returns a client's context."""

    def issue(name, *options):
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/CN={name}"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *files, *options, cwd=servers.directory)

    issue("ca", "-addext", "keyUsage=keyCertSign")
    leaf = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    issue("server", *leaf, "-addext", "subjectAltName=IP:127.0.0.1")
    issue("client", *leaf)
    context = ssl.create_default_context(cafile=servers.directory / "ca.crt")
    context.load_cert_chain(servers.directory / "client.crt", servers.directory / "client.key")
    return context


class ApiServer:
    def __init__(self, servers, members, tls, *more):
        (servers.directory / "tokens.csv").write_text("test-token,admin,admin,system:masters\n")
        host, port = servers.address().split(":")
        self.url, self.tls = f"https://{host}:{port}", tls
        flags = f"""
            --etcd-servers={",".join(member.url for member in members)} --etcd-compaction-interval=5s
            --etcd-cafile=ca.crt --etcd-certfile=client.crt --etcd-keyfile=client.key
            --bind-address={host} --advertise-address={host} --secure-port={port} --endpoint-reconciler-type=none
            --tls-cert-file=server.crt --tls-private-key-file=server.key --token-auth-file=tokens.csv
            --service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=test
            --service-account-key-file=server.crt --service-account-signing-key-file=server.key
        """
        program = TOOLS / "kubernetes/bin/kube-apiserver"
        self.program = servers.spawn("kube-apiserver", program, *flags.split(), *more)

    def call(self, method, path, body=None):
        status, text = fetch(self.url + path, body and json.dumps(body), method, HEADERS, self.tls)
        return status, json.loads(text) if text.startswith("{") else text

    def wait(self):
        for path in ("/readyz", "/api/v1/namespaces/default"):
            self.program.until(path, lambda path=path: self.call("GET", path)[0] == 200, timeout=3 * TIMEOUT)

    def watch(self, version):
        request = urllib.request.Request(f"{self.url}{MAPS}?watch=1&resourceVersion={version}", headers=HEADERS)
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls)
        return urllib.request.build_opener(*handlers).open(request, timeout=TIMEOUT)

    def create(self, name):
        status, created = self.call("POST", MAPS, {"metadata": {"name": name}, "data": {"n": "0"}})
        assert status == 201, created
        return created

    def names(self):
        """Lists in pages of two."""
        names, token = [], ""
        while token is not None:
            status, page = self.call("GET", f"{MAPS}?limit=2&continue={token}")
            assert status == 200 and len(page["items"]) <= 2, page
            names += [item["metadata"]["name"] for item in page["items"]]
            token = page["metadata"].get("continue")
        return names


def test_kube_apiserver_survives_the_leader_and_its_own_restart(servers, tls):
    flags = ["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=ca.crt", "--client-cert-auth"]
    members = servers.cluster("quorate-etcd", 3, *flags, "--watch-progress-notify-interval=5s", context=tls)
    api = ApiServer(servers, members, tls)
    api.wait()

    first = [api.create(name) for name in "abcde"][0]
    assert api.names() == list("abcde")
    with api.watch(api.call("GET", MAPS)[1]["metadata"]["resourceVersion"]) as events:

        def next_event():
            event = json.loads(events.readline())
            return event["type"], event["object"]["metadata"].get("name")

        assert api.call("PUT", f"{MAPS}/a", first | {"data": {"n": "1"}})[0] == 200
        assert api.call("PUT", f"{MAPS}/a", first | {"data": {"n": "stale"}})[0] == 409
        assert api.call("DELETE", f"{MAPS}/b")[0] == 200
        assert [next_event(), next_event()] == [("MODIFIED", "a"), ("DELETED", "b")]

        leader = until("one leads", lambda: [one for one in members if total(one, "etcd_server_is_leader")])[0]
        leader.kill()
        survivor = [one.wait(tls) for one in members if one is not leader][0]
        # A request that was on its way to the lost leader fails, and may have taken effect.
        until("it writes again", lambda: api.call("POST", MAPS, {"metadata": {"name": "f"}})[0] in (201, 409))
        assert next_event() == ("ADDED", "f")

    old = int(first["metadata"]["resourceVersion"])
    until("it has compacted", lambda: total(survivor, "etcd_debugging_mvcc_compact_revision") > old)
    api.program.kill()
    leader.start().wait(tls)
    api.program.start()
    api.wait()
    assert api.names() == list("acdef")
    assert api.call("GET", f"{MAPS}/a")[1]["data"] == {"n": "1"}
    assert api.call("GET", f"{MAPS}?resourceVersion={old}&resourceVersionMatch=Exact")[0] == 410
