"""The OpenAPI document is valid, and a real response of every operation is what it describes."""

import json
import urllib.request
from urllib.parse import urlencode

import jsonschema
import openapi_spec_validator
import pytest
from console_support import FAST, PASSWORD, as_root, secure, token
from issuer import REDIRECT, Issuer, grant_of
from servers import ROOT, TIMEOUT, until

DOCUMENT = json.loads((ROOT / "docs/reference/openapi.json").read_text())
OPERATIONS = {
    operation["operationId"]: (method.upper(), path, operation)
    for path, item in DOCUMENT["paths"].items()
    for method, operation in item.items()
}
NAMES = {"service": "orders", "instance": "127.0.0.1:1", "document": "orders.yaml"}
POLICY = """\
service: orders
subsets: {stable: version=1, canary: version=2}
routes: [{name: main, to: [{subset: canary, weight: 0}, {subset: stable, weight: 1}]}]
rollout: {route: main, subset: canary, steps: [20, 100], hold: 1h}
"""


def closed(schema, is_whole=True):
    """Forbids the fields that a schema does not describe. A part of an `allOf` allows the other parts' fields."""
    if "$ref" in schema:
        return closed(DOCUMENT["components"]["schemas"][schema["$ref"].split("/")[-1]], is_whole)
    schema = dict(schema)
    for keyword in schema.keys() & {"allOf", "oneOf"}:
        schema[keyword] = [closed(part, is_whole=False) for part in schema[keyword]]
    if "items" in schema:
        schema["items"] = closed(schema["items"])
    if isinstance(schema.get("additionalProperties"), dict):
        schema["additionalProperties"] = closed(schema["additionalProperties"])
    if "properties" in schema:
        schema["properties"] = {name: closed(field) for name, field in schema["properties"].items()}
    if is_whole and schema.keys() & {"properties", "allOf", "oneOf"}:
        schema["unevaluatedProperties"] = False
    return schema


def validate(value, response):
    [content] = response["content"].values()
    jsonschema.Draft202012Validator(closed(content["schema"])).validate(value)


class Api:
    """Calls operations by their IDs as root, and validates the responses."""

    def __init__(self, server):
        self.server, self.called = server, set()
        self.headers = {"Authorization": f"Bearer {token(server, 'root')}"}

    def __call__(self, operation_id, body=None, **values):
        method, path, operation = OPERATIONS[operation_id]
        values = {one["name"]: one["example"] for one in operation["parameters"] if "example" in one} | values
        assert values.keys() <= {one["name"] for one in operation["parameters"]}
        query = urlencode({name: value for name, value in values.items() if f"{{{name}}}" not in path})
        url = path.format_map(NAMES | values) + f"?{query}"
        schema = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
        if body is None and "$ref" in schema:
            [body] = closed(schema)["examples"]
        if isinstance(body, dict):
            validate(body, operation["requestBody"])
            body = json.dumps(body)
        status, text = self.server.http(url, body, method=method, headers=self.headers)
        assert status == 200, f"{operation_id}: {text}"
        validate(json.loads(text), operation["responses"]["200"])
        self.called.add(operation_id)
        return json.loads(text)

    def each(self, *operation_ids, **values):
        for operation_id in operation_ids:
            self(operation_id, **values)


def test_the_document_is_valid_and_is_what_the_server_serves(server):
    # This also rejects an operation ID that is used twice.
    openapi_spec_validator.validate(DOCUMENT, cls=openapi_spec_validator.OpenAPIV31SpecValidator)
    assert server.http("/v1/openapi.json")[1] == (ROOT / "docs/reference/openapi.json").read_text(), "run make docs"


def test_the_manual_lists_every_path():
    manual = (ROOT / "docs/reference/http-api.md").read_text()
    assert [path for path in DOCUMENT["paths"] if f"{path}`" not in manual] == []


def test_errors_are_as_described_and_an_undescribed_field_is_noticed(server):
    error = json.loads(server.http("/v1/services?nonsense=1")[1])
    validate(error, DOCUMENT["components"]["responses"]["Refused"])
    with pytest.raises(jsonschema.ValidationError):
        validate(error | {"more": 1}, DOCUMENT["components"]["responses"]["Refused"])


def test_every_operation_responds_as_described(servers, connect, traffic):
    server = secure(
        servers.start("serve", *FAST, *Issuer(servers).flags, "--alert-webhook", f"http://{servers.address()}")
    )
    call = Api(server)
    call("logIn", {"user": "root", "password": PASSWORD})
    call.each("getMe", "getReference", "getPolicySchema", "getSso")
    as_root(server, "sso", "map", "dev", "root")
    call("finishSso", grant_of(call("beginSso", {"redirect_uri": REDIRECT})))

    traffic(server, "default", "orders", error_rate=0.1, user="root")
    call("registerInstance", {"zone": "fra-2", "metadata": {"tier": "gold"}, "ttl": "10m"})
    call("registerInstance", call("getInstance"))
    call.each("heartbeat", "deregisterInstance", "putPersistentInstance", "setOverride")
    call.each("listServices", "getService", "listOverrides", "listInstanceStates", "getServiceTimeline")
    call.each("listPrometheusTargets")
    call.each("clearOverride", "deletePersistentInstance")

    until("calls are reported", lambda: any(edge["calls"] for edge in call("getGraph")["edges"]))
    call.each("listTraffic", "getTraffic", "getNeighbours", series="true")
    call.each("listEdgeNodes", "listServiceHealth", "listNotableEdges", "getTop", "getCluster", "getSlots")
    until("the calls are failing", lambda: call("listProblems")["problems"])

    call("applyPolicies", "service: '*'\ncall: {attempts: 2}\n")
    assert "revision" not in call("getPolicy")
    call("putPolicy", POLICY)
    assert call("putPolicy", POLICY + "call: {timeout: 1s}\n", dry_run="true")["previews"]
    call("putPolicy", POLICY + "call: {timeout: 1s}\n")
    call.each("rollbackPolicy", "getPolicyHistory", "getPolicyStatus", "explainCall")
    call("explainCallWithPolicy", POLICY)
    call("changeRollout", {"why": "a test"}, action="start")
    assert call("getPolicy")["split"]
    call("listPolicies", contents="true", limit=1)
    call("changeRollout", action="abort")
    call.each("getRollout", "listRollouts", "deletePolicy", "listAlerts", "testAlert")
    call.each("setSilence", "listSilences", "clearSilence", "listAlertHistory")
    call.each("setQuota", "listQuotas", "deleteQuota")
    call("listXdsClients")
    as_root(server, "link", "region", "us")
    as_root(server, "link", "export", "eu", "orders")
    assert call("listLinks")["exports"]

    call.each("publishConfig", "publishConfigs")
    call("readConfig", listener="web-1")
    call("publishConfig", {"content": "limit: 20", "plan": {"hold": "1h"}})
    call.each("changeConfig", "getConfig", "listConfigs", "listConfigVersions", "diffConfig", "getConfigStatus")
    assert call("searchConfigs")["documents"]

    with connect(server, "root").lock("jobs/nightly"):
        call.each("putKey", "listKeys", "getKey", "deleteKey", "getKeyHistory", "deleteKeys", "listLocks", "getLock")
    connect(server, "root").queue("thumbnails", max_deliveries=1).put("cat.png")
    assert call("listQueues")["queues"]
    connect(server, "root").queue("thumbnails", max_deliveries=1).claim(timeout=TIMEOUT).release()
    assert call("listDeadLetters")["dead_letters"]
    call.each("putQueueItems", "controlQueue")
    assert call("listQueueItems")["items"]
    claim = call("claimQueueItem")["claim"]
    assert call("finishQueueItem", {"name": "thumbnails", "claim": claim, "action": "ack"})["finished"]
    connect(server, "root").run_once("backup", 1, lambda run: None)
    assert call("listJobs")["jobs"][0]["runs"]
    connect(server, "root").put("__quorate/once/backup/replicas/1/1", "")
    call("fireJob")
    connect(server, "root").delete("__quorate/once/backup/replicas/1/1")
    call("deleteJob")
    assert call("listDeletedKeys")["keys"]
    for key, value in [("set", '{"count":2}'), ("workers/a", "{}"), ("owners/0", "a")]:
        connect(server, "root").put(f"__quorate/partitions/collectors/{key}", value)
    assert call("listPartitionGroups")["groups"]
    assert call("getPartitionGroup")["workers"]
    lease = connect(server, "root").lease(600)
    call.each("getLease", "revokeLease", id=f"{lease.id:x}")

    call.each("addUser", "addRole", "setPassword", "grantRole", "setKeyRights", "setServiceRights")
    call.each("listUsers", "listRoles", "getUser", "getRole", "revokeRole", "deleteRole", "deleteUser")
    call.each("listAuditRecords", "logOut")
    assert OPERATIONS.keys() - call.called == {"followService"}


def test_every_event_is_as_described(servers):
    server = servers.start("serve", "--registry-warm-up", "0s")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{server.url}/v1/services/web/events", timeout=TIMEOUT) as stream:
        events = (json.loads(line.removeprefix(b"data:")) for line in stream if line.startswith(b"data:"))
        received = [next(events)]
        assert server.http("/v1/services/web/instances/127.0.0.1:1", method="PUT")[0] == 200
        received.append(next(event for event in events if event["event"] == "change"))
        server.stop()
        received.append(next(event for event in events if event["event"] == "end"))
    for event in received:
        validate(event, OPERATIONS["followService"][2]["responses"]["200"])
