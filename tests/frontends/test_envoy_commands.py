"""`quorate gateway` and `quorate envoy`, as far as they go without Envoy. `make interop-envoy` has the rest."""

import json
import socket

import pytest
from servers import QUORATE, run, until

EDGE = """\
# The shop.
gateway: edge
hosts:
  - names: [Shop.Example.com.]
    routes: [{prefix: /api/, service: shop/orders}, {service: web}]
"""


@pytest.fixture(scope="module")
def cli(module_servers):
    """Runs a command against a secure server, as root unless it has --credentials."""
    server = module_servers.member("serve", "--secure", scheme="https").start()
    env = {"QUORATE_ENDPOINTS": server.client, "QUORATE_CREDENTIALS": str(server.data / "root.pem")}
    env["QUORATE_REQUEST_TIMEOUT"] = "60"

    def cli(*arguments, **options):
        return run(QUORATE, *arguments, env=env, cwd=module_servers.directory, **options)

    server.until("it serves root", lambda: cli("services", check=False).returncode == 0)
    cli("cert", "issue", "--service", "edge")
    cli.directory, cli.endpoint = module_servers.directory, server.client
    return cli


def failure(done):
    return done.returncode, done.stderr


def test_a_document_is_stored_listed_audited_and_deleted(cli):
    def apply(text):
        outcome = json.loads(cli("gateway", "apply", "-", "--why", "launch", "--output", "json", stdin=text).stdout)
        return outcome["outcome"], outcome["revision"]

    assert [apply(EDGE + "\n"), apply(EDGE), apply(EDGE)] == [("applied", 1), ("applied", 2), ("unchanged", 2)]
    assert cli("gateway", "get", "default/edge").stdout == EDGE
    assert json.loads(cli("gateway", "--output", "json").stdout) == [
        {
            "namespace": "default",
            "gateway": "edge",
            "revision": 2,
            "hosts": ["shop.example.com"],
            "services": ["default/web", "shop/orders"],
        }
    ]
    assert json.loads(cli("envoy", "gateway").stdout)["node"]["metadata"]["quorate.gateway"] == "default/edge"
    cli("gateway", "delete", "edge")
    for command in (["gateway", "get", "edge"], ["gateway", "delete", "edge"], ["envoy", "gateway"]):
        code, message = failure(cli(*command, check=False))
        assert code == 6 and "no gateway" in message
    records = [one for one in json.loads(cli("audit", "--output", "json").stdout) if "gateway" in one["action"]]
    assert [(one["action"], one["user"], one["why"]) for one in records] == [
        *[("apply gateway edge", "root", "launch")] * 2,
        ("delete gateway edge", "root", ""),
    ]


def test_a_service_without_instances_and_a_gateway_that_may_be_misspelt_get_a_warning(cli):
    cli("persistent", "add", "known", "127.0.0.1:1")
    until("it is listed", lambda: cli("instances", "known", check=False).returncode == 0)
    text = "{gateway: typo, hosts: {names: a, routes: [{prefix: /a, service: known}, {service: 'web:8080'}]}}"
    warnings = cli("gateway", "apply", "-", stdin=text).stderr
    cli("gateway", "delete", "typo")
    assert "service web:8080 has no instances" in warnings and "known" not in warnings
    assert "only while the gateway egde exists" in cli("envoy", "gateway", "egde").stderr


def test_a_gateway_has_the_rights_of_the_service_with_its_name(cli):
    def as_ann(*arguments, stdin=""):
        return cli("gateway", *arguments, "--credentials", "ann.pem", stdin=stdin, check=False)

    def document(name):
        return EDGE.replace("edge", f"team/{name}")

    for name in ("own", "visible", "hidden"):
        cli("gateway", "apply", "-", stdin=document(name))
    cli("user", "add", "ann", "--no-password")
    cli("role", "add", "team")
    cli("user", "grant-role", "ann", "team")
    cli("cert", "issue", "--for-user", "ann")
    assert "permission_denied" in as_ann("list").stderr
    cli("role", "grant-service", "team", "operate", "own", "--namespace", "team")
    cli("role", "grant-service", "team", "discover", "visible", "--namespace", "team")

    assert [one["gateway"] for one in json.loads(as_ann("list", "--output", "json").stdout)] == ["own", "visible"]
    assert as_ann("get", "team/visible").returncode == 0
    assert as_ann("apply", "-", stdin=document("own") + "\n").returncode == 0
    denied = [as_ann("get", "team/hidden"), as_ann("delete", "team/visible")]
    denied.append(as_ann("apply", "-", stdin=document("visible")))
    assert all("permission_denied" in done.stderr for done in denied)


def test_all_problems_of_a_document_are_reported_with_their_lines():
    text = """\
gateway: edge
https_port: 0
hosts:
  - names: [a.test, "http://b.test", bücher.test]
    tls:
    routes:
      - {prefix: api, service: web}
      - {prefix: /a/*, servce: web}
      - {exact: /a, strip_prefix: true, service: web}
      - {prefix: /b, service: web}
      - {prefix: /b/, service: web, strip_prefix: maybe}
  - names: A.test
    tls: {cert_file: a.crt, key_file: "-----BEGIN PRIVATE KEY----- secret"}
"""
    code, message = failure(run(QUORATE, "gateway", "apply", "--dry-run", "-", stdin=text, check=False))
    assert code == 2 and "secret" not in message
    for problem in [
        'line 2: https_port: "0" is not a port',
        'line 4: hosts[0].names[1]: "http://b.test" is not a host name',
        "write it in Punycode",
        "line 5: hosts[0].tls: expected a mapping",
        'line 7: hosts[0].routes[0].prefix: "api" is not a valid path; start it with /',
        'line 8: hosts[0].routes[1].servce: unknown field; did you mean "service"?',
        "line 8: hosts[0].routes[1].service: is missing",
        "remove the *",
        "line 9: hosts[0].routes[2].exact: cannot be combined",
        "line 11: hosts[0].routes[4]: an earlier route of this host has the same path",
        'line 11: hosts[0].routes[4].strip_prefix: "maybe" is not a boolean',
        'line 12: hosts[1].names[0]: "A.test" is listed twice',
        "line 13: hosts[1].tls.key_file: not the name of a file",
        "line 12: hosts[1].routes: has 0 items",
    ]:
        assert problem in message


@pytest.mark.parametrize(
    ("text", "outcome"),
    [
        ("\ufeff" + EDGE.replace("\n", "\r\n"), "valid"),
        (json.dumps({"gateway": "e", "hosts": {"names": "*", "routes": {"service": "w"}}}, indent="\t"), "valid"),
        (EDGE + "    tls: {cert_file: ~/shop.crt}", "starts with ~"),
        ("", 'start with "gateway: NAME"'),
        (f"{EDGE}---\n{EDGE}", "put each gateway's document in a file of its own"),
        (EDGE + "#" * 65536, "shorten it to 65536"),
        (EDGE + "".join(f"  - {{names: h{n}, routes: {{service: w}}}}\n" for n in range(100)), "give it 1 to 100"),
    ],
    ids=["windows", "json", "home", "empty", "two", "large", "hosts"],
)
def test_the_forms_of_a_file(text, outcome):
    done = run(QUORATE, "gateway", "apply", "--dry-run", "-", stdin=text, check=False)
    assert done.returncode == (0 if outcome == "valid" else 2)
    assert outcome in done.stdout + done.stderr


def test_a_bootstrap_names_the_endpoints_and_the_credentials_but_holds_no_key(cli):
    flags = ["--credentials", "edge.pem", "--endpoints", "https://a.test:1,[::1]:2", "--delta", "--zone", "eu-1"]
    text = cli("envoy", "gateway", "public", *flags).stdout
    bootstrap, credentials = json.loads(text), str(cli.directory / "edge.pem")
    assert "PRIVATE KEY" not in text and "admin" not in bootstrap
    assert bootstrap["dynamic_resources"]["ads_config"]["api_type"] == "DELTA_GRPC"
    metadata = bootstrap["node"]["metadata"]
    assert (metadata["quorate.service"], metadata["quorate.key_file"]) == ("default/edge", credentials)
    [cluster] = bootstrap["static_resources"]["clusters"]
    assert cluster["name"] == "@quorate", "it must not count as a service in load reports"
    endpoints = cluster["load_assignment"]["endpoints"][0]["lb_endpoints"]
    addresses = [one["endpoint"]["address"]["socket_address"] for one in endpoints]
    assert addresses == [{"address": "a.test", "port_value": 1}, {"address": "::1", "port_value": 2}]
    validation = cluster["transport_socket"]["typed_config"]["common_tls_context"]["combined_validation_context"]
    assert validation["default_validation_context"]["match_typed_subject_alt_names"] == [
        {"san_type": "DNS", "matcher": {"exact": "a.test"}},
        {"san_type": "IP_ADDRESS", "matcher": {"exact": "::1"}},
    ]
    assert credentials in (cli.directory / "edge.pem.certificate.sds.json").read_text()


SIDECAR = "envoy sidecar --service edge --port 8080 --listen 127.0.0.1:0 --credentials edge.pem"


@pytest.mark.parametrize(
    ("line", "code", "advice"),
    [
        ("envoy gateway edge --user ann", 2, "needs the password in QUORATE_PASSWORD"),
        ("envoy gateway edge --credentials missing.pem", 2, "missing.pem"),
        ("envoy gateway edge --endpoints unix:socket", 2, "give --endpoints as HOST:PORT"),
        ("envoy gateway edge --listen-http 8443", 2, "two different addresses"),
        ("envoy gateway edge --sds-dir missing", 1, "--sds-dir"),
        (
            SIDECAR.replace("--service edge", "--service shop"),
            2,
            "is not a certificate for spiffe://quorate/ns/default/service/shop",
        ),
        (f"{SIDECAR} --upstream orders", 2, "expected SERVICE=PORT"),
        (f"{SIDECAR} --upstream orders=8080", 2, "other ports than the program's"),
        (f"{SIDECAR} --upstream a=9001 --upstream default/a=9002", 2, "twice"),
        (f"{SIDECAR} --upstream orders=BUSY", 1, "cannot listen on"),
        (f"{SIDECAR} --metadata mtls=false", 2, "sets the metadata key mtls itself"),
        (f"{SIDECAR} --envoy ./missing", 127, "give its path with --envoy"),
        (f"{SIDECAR} --interval 1s --fall 1 --envoy /bin/false", 1, "Envoy exited with code 1"),
    ],
)
def test_a_mistake_is_reported_before_anything_is_registered(cli, line, code, advice):
    with socket.create_server(("127.0.0.1", 0)) as busy:
        done = cli(*line.replace("BUSY", str(busy.getsockname()[1])).split(), check=False)
    assert (done.returncode, done.stdout) == (code, "") and advice in done.stderr, done.stderr
