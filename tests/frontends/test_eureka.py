"""Eureka's API and its peer protocol."""

import sys
import xml.etree.ElementTree as ElementTree
from urllib.parse import quote

import pytest
import quorate
from canary import cli
from migration_support import EVERYTHING, PASSWORD, Eureka, Nacos, cluster, described, secure, split
from servers import fetch, until

#: Prints the ports of `stock` that are up, by its deltas.
CLIENT = """
import sys, time
from py_eureka_client import eureka_client
client = eureka_client.init(eureka_server=sys.argv[1], app_name="shop", instance_host="localhost",
    instance_ip="127.0.0.1", instance_port=7, renewal_interval_in_secs=1, duration_in_secs=30, metadata={"a": "b"})
while True:
    stock = client.applications.get_application("STOCK")
    print("stock", sorted(one.port.port for one in stock.up_instances), flush=True)
    time.sleep(0.1)
"""


@pytest.fixture(scope="module")
def member(module_servers):
    return cluster(module_servers, 1)[0]


@pytest.fixture
def api(member, request):
    """In a namespace of its own."""
    return Eureka(member.eureka, prefix=f"{request.node.name}/eureka/v2")


def test_the_python_client_outlasts_its_member(servers):
    def sees(ports):
        client.until(f"it has {ports}", lambda: client.output().endswith(f"stock {ports}\n"))

    members = cluster(servers, 3)
    secure(members[0], app=(EVERYTHING, "*"))
    api = Eureka(members[2].eureka, "app")
    until("it has the user", lambda: api.register("stock", 1) == 204)
    urls = ",".join(f"http://app:{PASSWORD}@{member.eureka}/eureka" for member in members[:2])
    client = servers.spawn("client", sys.executable, "-c", CLIENT, urls)
    sees([1])
    for port, lost in (2, members[0]), (3, members[1]):
        lost.kill()
        api.register("stock", port)
        api.http("DELETE", f"apps/STOCK/host:stock:{port - 1}")
        sees([port])
        assert api.statuses("shop") == {7: "UP"}
        lost.start().wait()
    assert Nacos(members[2].nacos, "app").hosts("shop")[7]["metadata"]["a"] == "b"


def test_statuses_follow_eurekas_rules(api):
    def request(method, rest=""):
        return api.http(method, f"apps/SHOP/host:shop:1{rest}")[0], api.statuses("shop").get(1)

    def register(status, dirty):
        assert api.register("shop", 1, status=status, lastDirtyTimestamp=dirty) == 204
        return api.statuses("shop")[1]

    assert request("PUT") == (404, None)
    assert [register("STARTING", 5), register("UP", 6), register("DOWN", 4)] == ["STARTING", "UP", "UP"]
    assert [request("PUT", f"?status=DOWN&lastDirtyTimestamp={dirty}")[0] for dirty in (5, 6, 7)] == [200, 200, 404]
    assert request("PUT", "/status?value=OUT_OF_SERVICE") == (200, "OUT_OF_SERVICE")
    assert [register("DOWN", 7), register("UP", 8)] == ["DOWN", "OUT_OF_SERVICE"]
    assert [request("DELETE", "/status"), request("PUT")] == [(200, "UNKNOWN"), (404, "UNKNOWN")]
    assert register("UP", 9) == "UP"
    assert [request("DELETE"), request("DELETE")] == [(200, None), (404, None)]


def test_an_instance_comes_back_as_it_was_sent_and_its_text_stays_text(api):
    metadata = {"zone": "eu", "1 <b>": "</metadata>&\x01", "$": "x"}
    fields = {"homePageUrl": "http://a/?b&c", "secureVipAddress": "one,two", "countryId": 2, "metadata": metadata}
    api.register("shop", 1, **fields)
    assert (described("shop", 1) | fields).items() <= api.instances("svips/two")["SHOP", 1].items()
    assert api.instances("vips/SHOP") == {}
    text = fetch(f"{api.url}/instances/host:shop:1")[1]
    listed = {one.tag: one.text for one in ElementTree.fromstring(text).find("metadata")}
    assert listed == {"zone": "eu", "_1__b_": "</metadata>&\ufffd", "__": "x"}
    assert fetch(f"{api.url}/apps/shop", text.replace("host:shop:1", "copy").replace(">1</port", ">2</port"))[0] == 204
    assert api.instances()["SHOP", 2]["homePageUrl"] == "http://a/?b&c"
    assert api.http("PUT", "apps/shop/copy/metadata?a=b")[0] == 200
    assert api.instances()["SHOP", 2]["metadata"]["a"] == "b"


def test_any_name_lease_and_weight_comes_back(api, member, request):
    app = 'mail <"é">'
    path, lease = f"apps/{quote(app)}", {"durationInSecs": 60, "renewalIntervalInSecs": 60}
    for port, weight in (1, "1000"), (2, "9000"):
        instance = described(app, port, metadata={"weight": weight}, leaseInfo=lease)
        assert api.http("POST", path, {"instance": instance})[0] == 204
    assert ElementTree.fromstring(fetch(f"{api.url}/{path}")[1]).findtext("name") == app.upper()
    assert lease.items() <= api.instances()[app.upper(), 1]["leaseInfo"].items()
    with quorate.Client(member.client, namespace=request.node.name) as client:
        client.register("mail+x203c22c3a9223e+", "127.0.0.1:3", weight=50)
        until("it is listed", lambda: 3 in api.statuses(app))
        weights = {port: one["metadata"]["weight"] for (_, port), one in api.instances(f"vips/{quote(app)}").items()}
        assert weights == {1: "100000", 2: "900000", 3: "50"}


def test_bad_input_is_rejected(api):
    for fields in {"hostName": ""}, {"ipAddr": "a b"}, {"dataCenterInfo": {}}, {"metadata": {"a": "b" * 9000}}:
        assert api.register("shop", 1, **fields) == 400, fields
    assert api.register("shop", 70000) == api.register("shop", None) == 400
    assert api.http("POST", "apps/other", {"instance": described("shop", 1)})[0] == 400
    for body in "{", "<a>" * 10_000, '<!DOCTYPE a [<!ENTITY b "c">]><instance/>':
        assert fetch(f"{api.url}/apps/shop", body)[0] == 400
    assert api.http("GET", "apps/shop")[0] == 404
    assert api.applications() == {"versions__delta": "1", "apps__hashcode": "", "application": []}


def test_a_delta_has_every_change_and_the_hash_of_the_whole(api):
    api.register("shop", 1)
    api.register("shop", 2)
    assert 2 in api.statuses("shop")
    api.register("shop", 2, leaseInfo={"durationInSecs": 1})
    api.register("stock", 3, status="STARTING")
    until("it expires", lambda: 2 not in api.statuses("shop"))
    actions = {port: one["actionType"] for (_, port), one in api.instances("apps/delta").items()}
    assert actions == {1: "ADDED", 2: "DELETED", 3: "ADDED"}
    assert api.applications("apps/delta")["apps__hashcode"] == "STARTING_1_UP_1_"


def test_instances_of_the_sdk_are_listed_with_their_overrides_and_splits(member):
    def weights():
        listed = api.instances("vips/Mixed").items()
        return {port: (one["status"], one["metadata"].get("weight")) for (_, port), one in listed}

    api = Eureka(member.eureka)
    with quorate.Client(member.client) as client:
        for port in 1, 2, 3:
            client.register("Mixed", f"127.0.0.1:{port}", version=str(port))
        until("they are listed", lambda: weights() == dict.fromkeys((1, 2, 3), ("UP", None)))
        split(member, "Mixed")
        shares = {1: ("UP", "270"), 2: ("UP", "30"), 3: ("OUT_OF_SERVICE", "0")}
        until("they are split", lambda: weights() == shares)
        cli(member, "override", "out", "--service", "Mixed", "--instance", "127.0.0.1:3")
        until("it is out", lambda: 3 not in weights())


def test_users_have_their_rights_and_a_restarted_member_gives_no_shorter_list(servers):
    [member] = cluster(servers, 1, "--registry-warm-up", "10m")
    stranger, shop, reader = (Eureka(member.eureka, user) for user in (None, "shop", "reader"))
    stranger.register("thief", 2, vipAddress="shop")
    secure(member, shop=("discover,register", "shop"), reader=("discover", "*"))
    assert [api.register("shop", 1) for api in (stranger, reader, shop)] == [401, 403, 204]
    assert (shop.register("stock", 1), shop.register("shop", 1, vipAddress="shop,stock")) == (403, 400)
    assert list(reader.instances("vips/shop")) == [("SHOP", 1)]
    assert [api.applications()["apps__hashcode"] for api in (shop, reader)] == ["UP_1_", "UP_2_"]
    assert (shop.http("GET", "apps/THIEF")[0], stranger.http("GET", "apps")[0]) == (404, 401)
    for method, rest in ("PUT", ""), ("DELETE", ""), ("PUT", "/status?value=DOWN"), ("PUT", "/metadata?a=b"):
        assert reader.http(method, f"apps/SHOP/host:shop:1{rest}")[0] == 403
    batch = {"replicationList": [{"action": "Cancel", "appName": "SHOP", "id": "host:shop:1"}]}
    assert reader.http("POST", "peerreplication/batch/", batch) == (200, '{"responseList":[{"statusCode":403}]}')

    member.kill()
    member.start().wait()
    assert [shop.http("GET", path)[0] for path in ("apps", "apps/delta", "apps/SHOP")] == [503] * 3
    assert shop.http("PUT", "apps/SHOP/host:shop:1")[0] == 404


def test_two_peers_exchange_their_own_instances_and_return_none(servers):
    [one], [two] = cluster(servers, 1), cluster(servers, 1)
    for member, other in (one, two), (two, one):
        member.stop()
        member.command += ["--eureka-peers", f"http://{other.eureka}/eureka/", "--registry-warm-up", "0s"]
        member.start().wait()
    apis = [Eureka(member.eureka) for member in (one, two)]
    for port, api in enumerate(apis, start=1):
        api.register("shop", port)
    for api in apis:
        until("both have both", lambda api=api: api.statuses("shop") == {1: "UP", 2: "UP"})
    # The client of the first moves to the second, and the other leaves.
    assert apis[1].http("PUT", "apps/SHOP/host:shop:1")[0] == 200
    apis[1].http("PUT", "apps/SHOP/host:shop:1/status?value=OUT_OF_SERVICE")
    apis[1].http("DELETE", "apps/SHOP/host:shop:2")
    for api in apis:
        until("both agree", lambda api=api: api.statuses("shop") == {1: "OUT_OF_SERVICE"})
    one.kill()
    apis[1].register("shop", 3)
    until("the failure shows", lambda: "quorate_eureka_failing_peers 1" in two.http("/metrics")[1])
    one.start().wait()
    until("it catches up", lambda: 3 in apis[0].statuses("shop"))
