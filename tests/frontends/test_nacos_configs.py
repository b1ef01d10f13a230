"""Nacos's configurations, which are configuration documents."""

import concurrent.futures
import hashlib
import json

import pytest
import quorate
import requests
from canary import FAST, cli, shown
from edge_support import edge
from migration_support import Nacos, as_root, cluster, secure
from nacos_grpc import Connection
from nacos_zip import download, send, upload
from servers import until


@pytest.fixture(scope="module")
def member(module_servers):
    (key := module_servers.directory / "secrets.key").write_text("ab" * 32)
    return cluster(module_servers, 1, *FAST, "--secrets-key-file", key)[0]


@pytest.fixture
def api(member):
    return Nacos(member.nacos)


def md5(text):
    return hashlib.md5(text.encode()).hexdigest()


def first_value(server, name):
    with quorate.Client(server.client) as sdk, sdk.config(name, document=True, json=True) as config:
        return config["n"]


def in_force(member, name):
    return shown(member, "config", "status", name)["in_force"]


def test_a_listener_is_pushed_each_change_in_its_own_spelling_and_counts(servers, member, api):
    client, name = Connection(servers, member), {"dataId": "a.yaml", "group": "DEFAULT_GROUP", "tenant": "public"}
    assert (client.content("a.yaml"), client.listen("a.yaml", None, tenant="public")) == (300, [])
    content = "n: é \r\n\r\n"
    api.publish("a.yaml", content)
    assert name.items() <= client.push().items()
    assert (client.listen("a.yaml", "", tenant="public"), in_force(member, "a.yaml")) == ([name], 0)
    assert client.ok("ConfigQueryRequest", **name)["content"] == content
    assert (in_force(member, "a.yaml"), client.listen("a.yaml", md5(content), tenant="public")) == (1, [])
    with quorate.Client(member.client) as sdk, sdk.config("a.yaml", document=True) as live:
        assert live["n"].decode() == "é"
    for _ in range(2):
        client.ok("ConfigRemoveRequest", **name)
    assert (client.push()["dataId"], client.content("a.yaml"), api.content("a.yaml")) == ("a.yaml", 300, 404)
    assert api.http("GET", "v1/cs/configs", dataId="a.yaml") == (404, "config data not exist\n")


def test_a_publication_compares_md5s_and_has_a_history(servers, member, api):
    def publish(content, **fields):
        return client.call("ConfigPublishRequest", dataId="b.json", group="G", content=content, **fields)

    client = Connection(servers, member)
    assert publish('{"n": 1}', casMd5="0", additionMap={"type": "text", "tag": None})["success"]
    assert publish('{"n": 1}', casMd5=md5('{"n": 1}'))["success"]
    assert [publish(content, casMd5="0")["errorCode"] for content in ('{"n": 1}', '{"n": 2}')] == [500, 500]
    assert publish('{"n": 2}', casMd5=md5('{"n": 1}'))["success"]
    assert publish(" ")["errorCode"] == 400
    history = api.json("GET", "v3/admin/cs/history/list", dataId="b.json", groupName="G")["data"]["pageItems"]
    assert [one["id"] for one in history] == ["2", "1"]
    assert api.json("GET", "v1/cs/history", dataId="b.json", group="G", nid=2)["content"] == '{"n": 1}'
    assert api.json("GET", "v2/cs/history/previous", dataId="b.json", group="G")["data"]["content"] == '{"n": 1}'
    change = api.json("GET", "v2/cs/history/detail", dataId="b.json", group="G", nid=2)["data"]
    assert (change["originalContent"], change["updatedContent"]) == ('{"n": 1}', '{"n": 2}')
    cli(member, "config", "revert", "G@@b.json")
    assert api.json("GET", "v3/client/cs/config", dataId="b.json", groupName="G")["data"]["md5"] == md5('{"n": 1}')
    api.publish("profiles.yaml", "a: 1")
    api.publish("profiles.yaml", "a: 1\n---\na: 2\n", type="yaml")
    assert api.content("profiles.yaml") == "a: 1\n---\na: 2\n"
    assert json.loads(member.http("/v1/configs/profiles.yaml/content?values=true")[1])["values"] == {"a": "2"}


def test_of_publications_with_one_md5_only_one_wins(servers):
    def swap(api, old):
        return api.http("POST", "v1/cs/configs", {"casMd5": md5(str(old))}, dataId="counter", content=old + 1)

    apis = [Nacos(member.nacos) for member in cluster(servers, 3)]
    won, lost = (200, "true"), (500, "Cas publish fail, server md5 may have changed.\n")
    apis[0].publish("counter", "0")
    assert [swap(apis[0], 0), swap(apis[0], 0)] == [won, lost]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for old in range(1, 11):
            assert sorted(pool.map(swap, apis, [old] * 3)) == [won, lost, lost]


def test_any_content_is_served_unchanged_unless_the_document_has_a_schema(member, api, tmp_path):
    api.publish("any.yaml", "n: 1")
    with quorate.Client(member.client) as sdk, sdk.config("any.yaml", document=True) as live:
        api.publish("any.yaml", "n: [", type="yaml")
        assert api.content("any.yaml") == "n: ["
        until("the SDK is refused", lambda: shown(member, "config", "status", "any.yaml")["rejected"])
        assert live["n"] == b"1"
        api.publish("any.yaml", "n: ${secret:x}", desc="kept")
        until("it has values again", lambda: live["n"] == b"${secret:x}")
    edit = "config", "publish", "-", "--name", "any.yaml"
    assert "has no value" in cli(member, *edit, stdin="n: ${secret:new}", check=False).stderr
    (schema := tmp_path / "schema").write_text("required: [n]")
    cli(member, *edit, "--schema", schema, stdin="n: ${secret:x}\nm: 1")
    assert api.json("GET", "v1/cs/configs", dataId="any.yaml", show="all")["desc"] == "kept"
    for content in "n: [", "m: 1":
        for gray in {}, {"tag": "blue"}:
            assert api.http("POST", "v1/cs/configs", dataId="any.yaml", content=content, **gray)[0] == 400
    cli(member, "config", "require-approval", "any.yaml")
    api.publish("any.yaml", api.content("any.yaml"), desc="other")
    assert "approval" in api.http("POST", "v1/cs/configs", dataId="any.yaml", content="n: 2", tag="blue")[1]


def test_a_reader_that_starts_after_a_typo_has_the_last_valid_values(member, api):
    for content in "n: 1", "n: 2", "n: [3", "n: [4":
        api.publish("typo.yaml", content)
    assert (api.content("typo.yaml"), first_value(member, "typo.yaml")) == ("n: [4", 2)
    path = "/v1/configs/typo.yaml/content?values=true&listener=a"
    read = json.loads(member.http(path)[1])
    assert (read["version"], read["values"], "version 4" in read["warning"]) == (2, {"n": "2"}, True)
    assert not json.loads(member.http(f"{path}&index={read['index']}&wait=1ms")[1])["changed"]
    status = shown(member, "config", "status", "typo.yaml")
    assert (status["in_force"], status["rejected"] > 0) == (0, True)

    api.publish("typo.yaml", "n: 5")
    cli(member, "config", "publish", "-", "--name", "heir.yaml", "--inherit", "typo.yaml", stdin="m: 1")
    assert api.http("POST", "v1/cs/configs", dataId="typo.yaml", content="n: [6")[0] == 400
    assert first_value(member, "heir.yaml") == 5


def test_the_last_valid_values_outlast_the_history_a_cut_off_and_a_restart(servers):
    [member] = cluster(servers, 1)
    api, node = Nacos(member.nacos), edge(servers, member)
    api.publish("a.yaml", "n: 1")
    assert first_value(node, "a.yaml") == 1
    for number in range(101):
        api.publish("a.yaml", f"n: [{number}")
    assert first_value(node, "a.yaml") == 1
    member.stop()
    assert first_value(node, "a.yaml") == 1
    member.start().wait()
    assert first_value(member, "a.yaml") == 1

    api.publish("a.yaml", "n: 2", betaIps="127.0.0.1")
    with quorate.Client(member.client) as sdk, sdk.config("a.yaml", document=True, json=True) as live:
        api.publish("a.yaml", "n: [", betaIps="127.0.0.1")
        until("the running reader hears of the typo", lambda: live.freshness.state == "stale")
        assert (live["n"], first_value(member, "a.yaml")) == (2, 1)


def test_a_long_poll_returns_what_has_changed(member, api):
    def poll(md5, timeout):
        records = {"Listening-Configs": f"c\2G\2{md5}\2team\1absent\2G\2\1"}
        return api.text("POST", "v1/cs/configs/listener", {"Long-Pulling-Timeout": timeout}, **records)

    api.publish("c", "1", "G", tenant="team")
    assert poll("", "60000") == "c%02G%02team%01"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(poll, md5("1"), "60000")
        until("it waits", lambda: in_force(member, "team/G@@c") == 1)
        api.publish("c", "2", "G", tenant="team")
        assert waiting.result() == "c%02G%02team%01"
    assert poll(md5("2"), "600") == ""


def test_gray_versions_last_beside_the_current_one_until_they_are_stopped(servers, member, api):
    def contents():
        return [client.content("gray") for client in clients]

    api.publish("gray", "beta", headers={"betaIps": "10.0.0.1,10.0.0.2"})
    api.publish("gray", "tagged", tag="blue")
    blue = {"Vipserver-Tag": "blue"}
    clients = [Connection(servers, member, **labels) for labels in (blue | {"ip": "10.0.0.1"}, blue, {})]
    assert (contents(), clients[0].listen("gray", md5("beta"))) == (["beta", "tagged", 300], [])
    cli(member, "config", "publish", "-", "--name", "gray", "--format", "text", "--wait", stdin="main")
    assert contents() == ["beta", "tagged", "main"]
    assert [api.content("gray", tag=tag) for tag in ("blue", "red")] == ["tagged", 404]
    assert "version 1 is a beta for 10.0.0.1" in cli(member, "config", "status", "gray").stdout
    api.text("DELETE", "v3/admin/cs/config/beta", dataId="gray")
    clients[0].push()
    assert contents() == ["tagged", "tagged", "main"]
    statuses = [api.http("POST", "v1/cs/configs", dataId="gray", content="x", tag=tag)[0] for tag in range(10)]
    assert statuses == [200] * 9 + [400]
    cli(member, "config", "abort", "gray")
    assert contents() == ["main"] * 3
    api.publish("gray", "beta", betaIps="127.0.0.1")
    readers = {}, {"X-Real-IP": "10.0.0.8"}, {"X-Forwarded-For": "10.0.0.8"}
    assert [api.content("gray", headers=headers) for headers in readers] == ["beta", "main", "main"]
    api.text("DELETE", "v2/cs/config", dataId="gray")
    assert contents() == [300] * 3


def test_a_beta_that_outlasts_the_publication_of_its_content_is_reported(servers, member, api):
    def is_noted():
        return "gray_version_outdated" in cli(member, "doctor", check=False).stderr

    api.publish("beta", "1")
    host = Connection(servers, member, ip="192.0.2.1")
    api.publish("beta", "2", betaIps="192.0.2.1")
    assert not is_noted()
    api.publish("beta", "2")
    warning = "beta for 192.0.2.1 keep version 2"
    assert warning in cli(member, "config", "publish", "-", "--name", "beta", stdin="3").stderr
    assert (host.content("beta"), is_noted()) == ("2", True)
    until("it is logged", lambda: warning in member.output())
    assert "publish its content, and then stop it" in cli(member, "config", "promote", "beta", check=False).stderr


def test_a_zip_file_is_checked_before_it_is_imported_and_exported_again(member, api):
    def names(**filters):
        page = api.json("GET", "v1/cs/configs", search="blur", tenant="zip", **filters)
        return [one["dataId"] for one in page["pageItems"]]

    metadata = "metadata:\n- {dataId: app, group: G, type: yaml, appName: a}\n- {dataId: bad, group: G, type: json}\n"
    files = {"G/app": "a: é\n", "G/bad": "{", "DEFAULT_GROUP/x:1::.properties": "a=1"}
    for extra in {"G/empty": ""}, {"G/a b": "a"}, {"../a": "a"}, {"G/large": "a" * (65 << 20)}:
        assert (upload(api, files | extra, "zip").status_code, names()) == (400, [])
    report = upload(api, files | {".metadata.yml": metadata, "loose": "a"}, "zip").json()["data"]
    assert (report["succCount"], report["unrecognizedData"]) == (3, [{"itemName": "loose"}])
    assert names(dataId="*p*", group="G") == names(appName="a") == names(types="yaml") == ["app"]
    assert upload(api, {"G/app": "a: 2", "G/new": "1"}, "zip").json()["data"]["failData"][0]["dataId"] == "app"
    assert upload(api, {"G/app": "a: 2"}, "zip", "SKIP").json()["data"]["skipCount"] == 1
    assert download(api, "zip", "export") == files | {".meta.yml": "G.app.app=a\r\n"}
    fields = {"dataId": "z", "content": "c", "type": "xml", "desc": "é", "configTags": "a,b", "encryptedDataKey": "k"}
    send(api, "POST", "v1/cs/configs", {"tenant": "zip"}, files={name: (None, text) for name, text in fields.items()})
    assert upload(api, download(api, "zip"), "copy").json()["data"]["succCount"] == 4
    assert fields.items() < api.json("GET", "v3/admin/cs/config", dataId="z", namespaceId="copy")["data"].items()
    formats = [one["current"]["format"] for one in shown(member, "config", "list", "-n", "copy")]
    assert formats == ["yaml", "text", "properties", "text"]
    assert "copy" in json.dumps(api.json("GET", "v1/console/namespaces"))


def test_namespaces_and_ids_reach_only_as_far_as_a_users_rights(servers):
    def listed(api):
        return {one["namespace"]: one["namespaceShowName"] for one in api.json("GET", f"{path}/list")["data"]}

    [member], path = cluster(servers, 1), "v2/console/namespace"
    secure(member, dev=("discover", "none"), reader=("discover", "none"))
    as_root(member, "role", "grant-service", "dev", "write-config", "*", "-n", "dev")
    as_root(member, "role", "grant-service", "reader", "read-config", "*", "-n", "prod")
    root, dev, reader = (Nacos(member.nacos, user) for user in ("root", "dev", "reader"))
    root.text("POST", path, namespaceId="prod", namespaceName="Live")
    dev.text("POST", "v1/console/namespaces", customNamespaceId="dev", namespaceName="Old")
    dev.text("PUT", "v1/console/namespaces", namespace="dev", namespaceShowName="New")
    assert dev.json("POST", "v1/console/namespaces", customNamespaceId="dev", namespaceName="Again") is False
    assert dev.http("POST", "v3/admin/core/namespace", namespaceId="dev", namespaceName="Again")[0] == 400
    assert dev.http("POST", "v1/console/namespaces", customNamespaceId="other", namespaceName="Other")[0] == 403
    assert listed(dev) == {"": "public", "dev": "New"}
    assert [reader.http(method, path, namespaceId="prod")[0] for method in ("POST", "PUT", "DELETE")] == [403] * 3
    dev.text("DELETE", path, namespaceId="dev")
    assert listed(root) == {"": "public", "prod": "Live"}
    root.text("POST", path, namespaceName="Generated")
    assert [len(key) for key, name in listed(root).items() if name == "Generated"] == [36]

    root.publish("a", "1", tenant="prod")
    ids = reader.json("GET", "v2/cs/history/configs", namespaceId="prod")["data"][0]["id"]
    assert dev.content("", export="true", ids=ids) == dev.content("", export="true", tenant="prod") == 404
    for api, status in (dev, 400), (reader, 403), (root, 200):
        cloned = send(api, "POST", "v3/admin/cs/config/clone", {"namespaceId": "dev"}, json=[{"configId": ids}])
        assert cloned.status_code == status
        api.http("DELETE", "v3/admin/cs/config/batch", ids=ids)
        assert root.content("a", tenant="prod") == (404 if api is root else "1")
    assert dev.content("a", tenant="dev") == "1"


def test_what_a_client_has_read_does_not_replace_a_secret(member, api, tmp_path):
    (secret := tmp_path / "secret").write_text("hunter2")
    cli(member, "config", "publish", "-", "--name", "hush/a.yaml", "--secret", f"p={secret}", stdin="p: ${secret:p}")
    served = api.content("a.yaml", tenant="hush")
    assert "hunter2" in served
    api.publish("a.yaml", served, tenant="hush")
    assert api.http("POST", "v1/cs/configs", dataId="a.yaml", tenant="hush", content=served + "n: 1")[0] == 400
    url, query = f"http://{member.nacos}/nacos/v3/admin/cs/config", {"namespaceId": "hush", "policy": "OVERWRITE"}
    requests.post(f"{url}/import", params=query, files={"file": requests.get(f"{url}/export", query).content})
    assert cli(member, "config", "get", "hush/a.yaml").stdout.strip() == "p: ${secret:p}"
    copies = [{"configId": api.json("GET", "v3/admin/cs/config", dataId="a.yaml", **query)["data"]["id"]}]
    assert "reveal" in requests.post(f"{url}/clone", json=copies).text
    assert api.json("GET", "v3/admin/cs/config/list", configDetail="*hunter*", **query)["data"]["totalCount"] == 0
    assert "hunter2" not in api.text("GET", "v2/cs/history", dataId="a.yaml", nid=1, **query)


def test_a_member_without_a_quorum_serves_what_it_has_and_reports_nothing_as_absent(servers):
    alone, *others = cluster(servers, 3)
    api = Nacos(alone.nacos)
    api.publish("kept", "1")
    client = Connection(servers, alone)
    assert client.content("kept") == "1"
    for member in others:
        member.kill()
    until("it has no leader", lambda: "\netcd_server_has_leader 0" in alone.http("/metrics")[1])
    assert (client.content("kept"), client.content("absent"), api.content("absent")) == ("1", 503, 503)
    assert client.listen("kept", md5("2")) == []
    others[0].start()
    assert client.push()["dataId"] == "kept"


def test_publishing_a_deleted_configuration_again_restores_all_of_it(member, api, tmp_path):
    def state():
        source = shown(member, "config", "get", "back/app")
        fields = api.json("GET", "v1/cs/configs", dataId="app", group="DEFAULT_GROUP", tenant="back", show="all")
        settings = [source["version"][name] for name in ("format", "inherits", "secrets")]
        return source["content"], source["schema"], settings, [fields.get(name) for name in ("type", "desc", "appName")]

    def delete():
        api.text("DELETE", "v1/cs/configs", dataId="app", group="DEFAULT_GROUP", tenant="back")

    api.publish("base.yaml", "pool: 2\n", tenant="back")
    api.publish("app", "n: 1\n", tenant="back", type="yaml", desc="the shop", appName="shop")
    (schema := tmp_path / "schema").write_text('{"required": ["pool"]}')
    (secret := tmp_path / "secret").write_text("hunter2")
    source = "password: ${secret:password}\n"
    settings = "--inherit", "base.yaml", "--schema", schema, "--secret", f"password={secret}"
    cli(member, "config", "publish", "-", "--name", "back/app", *settings, stdin=source)
    before, served, exported = state(), api.content("app", tenant="back"), download(api, "back", dataId="app")
    assert "hunter2" in served and before[-1] == ["yaml", "the shop", "shop"]
    for restore in (
        # Nacos's console rolls back by publishing the content of an entry in the history.
        lambda: api.publish("app", source, tenant="back"),
        lambda: api.publish("app", served, tenant="back"),
        lambda: upload(api, exported, "back"),
        lambda: cli(member, "config", "revert", "back/app"),
        lambda: cli(member, "config", "publish", "-", "--name", "back/app", stdin=source),
    ):
        delete()
        restore()
        assert state() == before

    # As in Nacos, another content is read back as it was written, and has none of the former fields.
    delete()
    api.publish("app", "pool: 3\n", tenant="back")
    assert api.content("app", tenant="back") == "pool: 3\n" and state()[2] == ["text", [], []]
    assert not state()[-1][-1]
