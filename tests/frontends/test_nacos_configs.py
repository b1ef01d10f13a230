"""Nacos's configurations, which are configuration documents."""

import concurrent.futures
import hashlib
import io
import json
import zipfile

import pytest
import quorate
import requests
from canary import FAST, cli, shown
from migration_support import Nacos, cluster
from nacos_grpc import Connection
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


def test_a_publication_has_the_documents_checks_and_compares_md5s(servers, member, api):
    def publish(content, **fields):
        return client.call("ConfigPublishRequest", dataId="b.json", group="G", content=content, **fields)

    client = Connection(servers, member)
    assert publish('{"n": 1}', casMd5="0", additionMap={"type": "text", "tag": None})["success"]
    assert publish('{"n": 1}', casMd5="0")["success"]
    assert publish('{"n": 2}', casMd5="0")["errorCode"] == 500
    assert publish('{"n": 2}', casMd5=md5('{"n": 1}'))["success"]
    assert "line 1" in publish('{"n": ')["message"]
    assert publish(" ")["errorCode"] == publish("{}", additionMap={"encryptedDataKey": "k"})["errorCode"] == 400
    history = api.json("GET", "v3/admin/cs/history/list", dataId="b.json", groupName="G")["data"]["pageItems"]
    assert [one["id"] for one in history] == ["2", "1"]
    assert api.json("GET", "v1/cs/history", dataId="b.json", group="G", nid=1)["content"] == '{"n": 1}'
    cli(member, "config", "revert", "G@@b.json")
    assert api.json("GET", "v3/client/cs/config", dataId="b.json", groupName="G")["data"]["md5"] == md5('{"n": 1}')
    api.publish("profiles.yaml", "a: 1")
    assert api.http("POST", "v1/cs/configs", dataId="profiles.yaml", content="a: 1\n---\na: [")[0] == 400
    api.publish("profiles.yaml", "a: 1\n---\na: 2\n", type="yaml")
    assert api.content("profiles.yaml") == "a: 1\n---\na: 2\n"
    assert json.loads(member.http("/v1/configs/profiles.yaml/content?values=true")[1])["values"] == {"a": "2"}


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


def test_a_gray_version_is_a_paused_release(servers, member, api):
    api.publish("gray", "old")
    clients = [Connection(servers, member, ip="10.0.0.1"), Connection(servers, member, **{"Vipserver-Tag": "blue"})]
    for client in clients:
        assert client.listen("gray", md5("old")) == []
    api.publish("gray", "beta", headers={"betaIps": "10.0.0.1,10.0.0.2"})
    clients[0].push()
    assert [client.content("gray") for client in clients] == ["beta", "old"]
    assert api.json("GET", "v1/cs/configs", dataId="gray", beta="true")["data"]["content"] == "beta"
    api.text("DELETE", "v3/admin/cs/config/beta", dataId="gray")
    clients[0].push()
    api.publish("gray", "tagged", tag="blue")
    assert [client.content("gray") for client in clients] == ["old", "tagged"]
    api.publish("gray", "tagged")
    assert [client.content("gray") for client in clients] == ["tagged", "tagged"]


def test_a_zip_file_is_imported_whole_or_not_at_all_and_exported_again(member, api):
    def upload(files, namespace="zip", policy="ABORT"):
        data = io.BytesIO()
        with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, content in files.items():
                archive.writestr(name, content)
        query = {"namespaceId": namespace, "policy": policy}
        return requests.post(f"{url}/import", params=query, files={"file": data.getvalue()}).json()

    def names(**patterns):
        page = api.json("GET", "v1/cs/configs", search="blur", tenant="zip", **patterns)
        return [one["dataId"] for one in page["pageItems"]]

    url = f"http://{member.nacos}/nacos/v3/admin/cs/config"
    metadata = "metadata:\n- {dataId: app, group: G, type: yaml}\n- {dataId: bad, group: G, type: json}\n"
    files = {"G/app": "a: é\n", "G/bad": "{", "DEFAULT_GROUP/x.properties": "a=1"}
    for extra in {"G/empty": ""}, {"loose": "a"}, {"G/a b": "a"}, {"G/large": "a" * (65 << 20)}:
        assert (upload(files | extra)["code"], names()) == (20002, [])
    assert upload(files | {".metadata.yml": metadata})["data"]["succCount"] == 3
    assert (names(dataId="*p*", group="G"), names(dataId="x.*s")) == (["app"], ["x.properties"])
    assert upload({"G/app": "a: 2", "G/new": "1"})["code"] == 20005
    assert upload({"G/app": "a: 2"}, policy="SKIP")["data"]["skipCount"] == 1
    with zipfile.ZipFile(io.BytesIO(requests.get(f"{url}/export?namespaceId=zip").content)) as archive:
        exported = {name: archive.read(name).decode() for name in archive.namelist()}
    assert upload(exported, "copy")["data"]["succCount"] == 3
    assert exported.pop(".metadata.yml")
    assert exported == files
    formats = [one["current"]["format"] for one in shown(member, "config", "list", "-n", "copy")]
    assert formats == ["yaml", "text", "properties"]
    assert "copy" in json.dumps(api.json("GET", "v1/console/namespaces"))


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
    assert api.http("GET", "v3/admin/cs/config/export", namespaceId="typo")[0] == 404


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
