"""Random lives of configurations, here and in the Nacos 2.5 at QUORATE_TEST_NACOS.

QUORATE_TEST_SEEDS is the number of runs.
"""

# ruff: noqa: F811

import contextlib
import json
import os
import random
import uuid

import pytest
import yaml
from migration_support import Nacos
from nacos_grpc import Connection
from nacos_peer import both  # noqa: F401
from nacos_zip import download, send, upload
from servers import until

NAMES = [
    ("app.yaml", "DEFAULT_GROUP"),
    ("app.yaml", "G"),
    (".env", "DEFAULT_GROUP"),
    ("-" + "n" * 245 + ".json", "a:b.c"),
]
CONTENTS = ["a: N", '{"a": N}', "k: ${secret:N}", "k=${secret:}N", "a: [\nN", "a.b: N\na:\n  b: é\r\n", " <a>N</a>\n\n"]
FIELDS = {
    "type": ["yaml", "json", "properties", "xml", "html", "text", "yml"],
    "appName": ["shop", "007", ""],
    "desc": ["订单: 'a' #b", "two\nlines"],
    "config_tags": ["x", "x,y", ""],
    "use": ["u"],
    "effect": ["e"],
    "schema": ["no JSON"],
}
READERS = [("192.0.2.1", ""), ("192.0.2.2", "blue"), ("192.0.2.3", "red"), ("192.0.2.4", "")]
GRAYS = ["beta", "tag_blue", "tag_red"]
CONFIGS, NAMESPACE = "v1/cs/configs", "v2/console/namespace"


def picked(one, names):
    """Nacos has null or "" for an absent field, by the route, and serves an absent type as `text`."""
    return one and {name: one.get(name) or ("text" if name == "type" else "") for name in names.split()}


class Side:
    """One server. Each method returns what is compared, and takes its choices from `pick`."""

    def __init__(self, servers, member, namespace, seed):
        self.api, self.namespace, self.pick, self.count = Nacos(member.nacos), namespace, random.Random(seed).choice, 0
        self.rpc = Connection(servers, member, ip=READERS[0][0])
        self.api.text("POST", NAMESPACE, namespaceId=namespace, namespaceName="comparison")
        self.names = [{"dataId": name, "group": group, "tenant": namespace} for name, group in NAMES]
        servers.callback(self.api.text, "DELETE", NAMESPACE, namespaceId=namespace)
        for name in self.names:
            servers.callback(self.delete, name)

    def v2(self, method, path, name, **query):
        return self.api.http(method, f"v2/cs/{path}", **name, namespaceId=self.namespace, **query)

    def content(self):
        self.count += 1
        return self.pick(CONTENTS).replace("N", str(self.count))

    def detail(self, name):
        return json.loads(self.api.text("GET", CONFIGS, **name, show="all") or "{}")

    def publish(self, name):
        fields = {field: self.pick(values) for field, values in FIELDS.items() if self.pick([True, False])}
        content = self.content()
        match self.pick(["v1", "v2", "multipart", "grpc"]):
            case "v1":
                return self.api.text("POST", CONFIGS, **name, content=content, **fields)
            case "v2":
                fields = {field.replace("_t", "T"): value for field, value in fields.items()}
                return self.v2("POST", "config", name, content=content, **fields)
            case "multipart":
                parts = {field: (None, value) for field, value in (name | fields | {"content": content}).items()}
                return send(self.api, "POST", CONFIGS, {}, files=parts).text
        return self.rpc.call("ConfigPublishRequest", **name, content=content, additionMap=fields)["resultCode"]

    def swap(self, name):
        md5 = self.pick([self.detail(name).get("md5", "0"), "0"])
        return self.api.http("POST", CONFIGS, {"casMd5": md5}, **name, content=self.content())[0] == 200

    def beta(self, name):
        headers = {"betaIps": self.pick(["192.0.2.1", "192.0.2.1,192.0.2.2", "192.0.2.9"])}
        return self.api.text("POST", CONFIGS, headers, **name, content=self.content())

    def tag(self, name):
        return self.api.text("POST", CONFIGS, **name, content=self.content(), tag=self.pick(["blue", "red"]))

    def promote(self, name):
        beta = self.api.json("GET", CONFIGS, **name, beta="true")["data"]
        return beta and self.api.text("POST", CONFIGS, **name, content=beta["content"])

    def stop(self, name):
        """Only the effect is compared: Nacos has an internal error if there is no such gray version."""
        gray = self.pick(GRAYS)
        self.api.http("DELETE", CONFIGS, **name, **({"beta": "true"} if gray == "beta" else {"tag": gray}))

    def delete(self, name):
        # Nacos keeps a deleted configuration's gray versions, but serves them only after it next reloads its cache.
        for gray in GRAYS:
            self.api.http("DELETE", CONFIGS, **name, tag=gray)
        # Only Quorate restores the fields when a deleted content is imported again.
        if found := self.detail(name):
            self.api.http("POST", CONFIGS, **name, content=found["content"], appName="", config_tags="")
        match self.pick(["v2", "ids", "grpc"]):
            case "v2":
                return self.v2("DELETE", "config", name)
            case "ids" if found := self.detail(name):
                return self.api.json("DELETE", CONFIGS, delType="ids", ids=found["id"])["data"]
        return self.rpc.call("ConfigRemoveRequest", **name)["resultCode"]

    def search(self, name):
        filters = [{}, {"dataId": "*.y*"}, {"group": name["group"]}, {"appName": "shop"}, {"config_tags": "y"}]
        query = {"dataId": "", "group": "", "tenant": self.namespace, "pageNo": 1, "pageSize": 9} | self.pick(filters)
        if self.pick([True, False]):
            page = self.api.json("GET", CONFIGS, search="blur", **query)
        else:
            page = self.api.json("GET", "v2/cs/config/searchDetail", search="blur", config_detail="*a*", **query)
        return page["totalCount"], sorted(str(picked(one, "dataId group content appName")) for one in page["pageItems"])

    def export(self, name):
        filters = [{}, {}, {"group": "G"}, {"appName": "shop"}, {"dataId": "app.yaml"}]
        filters.append({"ids": self.detail(name).get("id", "")})
        files = download(self.api, self.namespace, self.pick(["export", "exportV2"]), **self.pick(filters))
        listed = yaml.safe_load(files.get(".metadata.yml", "metadata: []"))["metadata"]
        # Nacos rejects its own export if that is empty or lacks a type.
        if files.keys() - {".metadata.yml"} and all(one.get("type") for one in listed):
            self.exported = files
        listed = sorted(str(picked(one, "dataId group type appName desc")) for one in listed)
        return files | {".metadata.yml": listed, ".meta.yml": sorted(files.get(".meta.yml", "").split("\r\n"))}

    def report(self, response, policy):
        """Nacos with Derby leaves an existing configuration alone, but counts it as stored, and does not abort."""
        assert response.json()["code"] == 200, response.text
        counts = "succCount skipCount" if policy == "OVERWRITE" else ""
        return picked(response.json()["data"], f"{counts} unrecognizedData")

    def restore(self, files):
        files = files | self.pick([{}, {"a/b/c": "loose"}])
        policy = self.pick(["SKIP", "OVERWRITE"])
        return self.report(upload(self.api, files, self.namespace, policy), policy)

    def clone(self, name):
        query = {"clone": "true", "tenant": self.namespace, "policy": self.pick(["ABORT", "SKIP", "OVERWRITE"])}
        source = self.detail(self.pick(self.names))
        copies = [{"cfgId": source.get("id"), "dataId": name["dataId"], "group": name["group"]}]
        return source and self.report(send(self.api, "POST", CONFIGS, query, json=copies), query["policy"])

    def history(self, name):
        """Without gray versions, and without updates that changed no content, which only Nacos records."""
        changes, later = [], self.detail(name).get("content")
        for one in json.loads(self.v2("GET", "history/list", name, pageSize=500)[1])["data"]["pageItems"]:
            if one["publishType"] == "formal":
                entry = self.api.json("GET", "v1/cs/history", **name, nid=one["id"])
                if (entry["opType"].strip(), entry["content"]) != ("U", later):
                    changes.append((entry["opType"].strip(), entry["content"]))
                later = entry["content"]
        return changes

    def describe(self, _):
        texts = {"namespaceName": self.pick(["测试", "a b"]), "namespaceDesc": self.pick(["", "d"])}
        status, _ = self.api.http(self.pick(["PUT", "POST"]), NAMESPACE, namespaceId=self.namespace, **texts)
        found = [one for one in self.api.json("GET", "v1/console/namespaces")["data"] if self.namespace in one.values()]
        found.append(self.api.json("GET", NAMESPACE, namespaceId=self.namespace)["data"])
        return status, [picked(one, "namespace namespaceShowName namespaceDesc configCount type") for one in found]

    def view(self, name):
        """What each kind of reader gets."""
        seen = picked(self.detail(name), "content md5 type appName desc configTags use effect schema")
        seen["beta"] = picked(self.api.json("GET", CONFIGS, **name, beta="true")["data"], "content md5 betaIps")
        for ip, tag in READERS:
            got = send(self.api, "GET", CONFIGS, name, headers={"X-Forwarded-For": ip, "Vipserver-Tag": tag})
            seen[ip] = (got.content, picked(got.headers, "Content-MD5 isBeta tag")) if got.ok else got.status_code
        seen["served type"] = got.headers.get("Config-Type")
        status, text = self.v2("GET", "config", name, tag="blue")
        seen["tagged"] = json.loads(text)["data" if status == 200 else "code"]
        seen["grpc"] = picked(self.rpc.call("ConfigQueryRequest", **name), "errorCode content md5 beta")
        contexts = [name | {"md5": seen.get("md5", "")}]
        listened = self.rpc.call("ConfigBatchListenRequest", listen=True, configListenContexts=contexts)
        return seen | {"differs from the main version": listened["changedConfigs"]}


def sides(servers, both, seed):
    namespace = f"quorate-{uuid.uuid4()}"
    return [Side(servers, member, namespace, seed) for member in both]


def compare(ours, theirs, name):
    """Nacos's readers get a change some time after it is stored."""
    view = ours.view(name)
    with contextlib.suppress(AssertionError):
        until("Nacos agrees", lambda: theirs.view(name) == view, timeout=10)
        return
    assert view == theirs.view(name)


@pytest.mark.parametrize("seed", range(int(os.environ.get("QUORATE_TEST_SEEDS", "3"))))
def test_random_lives_are_the_same(servers, both, seed):
    (ours, theirs), pick = sides(servers, both, seed), random.Random(f"steps {seed}").choice
    theirs.exported = {"G/app.yaml": "a: 0"}
    changes = [Side.publish] * 4 + [Side.swap, Side.beta, Side.tag, Side.promote, Side.stop, Side.delete, Side.clone]
    for number in range(150):
        step = pick([*changes, Side.restore, Side.search, Side.export, Side.export, Side.history, Side.describe])
        given = theirs.exported if step is Side.restore else pick(ours.names)
        print(number, step.__name__, given)
        assert step(ours, given) == step(theirs, given)
        for name in ours.names if step is Side.restore else [given] * (step in changes):
            compare(ours, theirs, name)


@pytest.mark.parametrize(("form", "kept"), [("exportV2", "content appName type desc"), ("export", "content appName")])
def test_nacos_imports_an_export(servers, both, form, kept):
    ours, theirs = sides(servers, both, 0)
    for name in ours.names:
        ours.api.text("POST", CONFIGS, **name, content=ours.content(), **{key: one[0] for key, one in FIELDS.items()})
    exported = send(ours.api, "GET", CONFIGS, {form: "true", "tenant": ours.namespace}).content
    send(theirs.api, "POST", CONFIGS, {"import": "true", "namespace": ours.namespace}, files={"file": exported})
    for name in ours.names:
        assert picked(ours.detail(name), kept) == picked(theirs.detail(name), kept)


def test_an_encrypted_content_keeps_its_key(servers, both):
    for side in sides(servers, both, 0):
        name = side.names[0]
        side.rpc.call("ConfigPublishRequest", **name, content="c2VhbGVk", additionMap={"encryptedDataKey": "a2V5"})
        got = until("it is served", lambda side=side, name=name: send(side.api, "GET", CONFIGS, name))
        assert (got.text, got.headers["Encrypted-Data-Key"]) == ("c2VhbGVk", "a2V5")
        assert side.rpc.call("ConfigQueryRequest", **name)["encryptedDataKey"] == "a2V5"
