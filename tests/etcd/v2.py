"""A raw client of the v2 keys API, and a comparison of two servers on seeded random requests."""

import base64
import http.client
import json
import random
from collections import namedtuple
from urllib.parse import quote, urlencode

from servers import TIMEOUT, until

Reply = namedtuple("Reply", "status index body")


class Keys:
    """One kept-alive connection to a server."""

    def __init__(self, server, login=None, context=None):
        self.address, self.context = server.client, context
        self.headers = {"Content-Type": "application/x-www-form-urlencoded"}
        if login:
            self.headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
        self.connection = self.connect()

    def connect(self):
        if self.context:
            return http.client.HTTPSConnection(self.address, timeout=TIMEOUT, context=self.context)
        return http.client.HTTPConnection(self.address, timeout=TIMEOUT)

    def send(self, method, key, body=None, **query):
        target = f"/v2/keys{quote(key)}?{urlencode(query)}"
        self.connection.request(method, target, body, self.headers)
        response = self.connection.getresponse()
        text = response.read()
        return Reply(response.status, int(response.getheader("X-Etcd-Index", -1)), json.loads(text or "null"))

    def get(self, key, **query):
        return self.send("GET", key, **query)

    def put(self, key, **form):
        return self.send("PUT", key, urlencode(form))

    def post(self, key, **form):
        return self.send("POST", key, urlencode(form))

    def delete(self, key, **query):
        return self.send("DELETE", key, **query)

    def stream(self, key, **query):
        """The events of a streaming wait, which is registered when this returns."""
        connection = self.connect()
        query = urlencode({"wait": "true", "stream": "true", **query})
        connection.request("GET", f"/v2/keys{quote(key)}?{query}", headers=self.headers)
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return map(json.loads, response)


def index_of(event):
    return event["node"]["modifiedIndex"]


NAMES = ["a", "b", "c", "_h"]
VALUES = ["1", "2", "", 'x y&z=%+;"<\\\n', "größe ✓", b"\xff1"]
WATCHED = [(key, recursive) for key in ["/a", "/a/b", "/b/c/a", "/_h", "/a/_h"] for recursive in (True, False)]
WATCHED.append(("/", True))
#: Each parameter's probability in a request, its usual values, and its invalid ones.
FLAG, BAD_FLAG = ["true", "true", "True", "1", "false", "F"], ["", "yes"]
PARAMETERS = {
    "value": (0.7, VALUES, VALUES),
    "ttl": (0.3, ["1000", "5000", ""], ["-1", "1.5", "+1", "x"]),
    "dir": (0.25, FLAG, BAD_FLAG),
    "recursive": (0.25, FLAG, BAD_FLAG),
    "sorted": (0.3, FLAG, BAD_FLAG),
    "quorum": (0.1, FLAG, BAD_FLAG),
    "prevExist": (0.3, FLAG, BAD_FLAG),
    "prevValue": (0.15, ["1", "2", VALUES[3]], [""]),
    "noValueOnSuccess": (0.05, FLAG, BAD_FLAG),
    "waitIndex": (0.02, ["1"], ["", "-1"]),
    "unknown": (0.02, ["x"], [""]),
}


def random_request(rng, tree):
    """Returns a method, a key, a body and a query. `tree` has the last known modifiedIndex of some keys."""
    method = rng.choices(["PUT", "GET", "DELETE", "POST", "HEAD"], [12, 4, 4, 2, 0.3])[0]
    key = "/" + "/".join(rng.choices(NAMES, k=rng.choices(range(5), [1, 6, 12, 6, 1])[0]))
    if tree and rng.random() < 0.5:
        key = rng.choice(sorted(tree))
    given = {
        name: rng.choice(invalid if rng.random() < 0.03 else usual)
        for name, (probability, usual, invalid) in PARAMETERS.items()
        if rng.random() < probability
    }
    if rng.random() < 0.15:
        given["prevIndex"] = rng.choice([tree.get(key, 0)] * 4 + [0, 1, 1, "x"])
    if rng.random() < 0.12:
        given["refresh"] = rng.choice(FLAG + BAD_FLAG[:1])
        if rng.random() < 0.8:
            given |= {"value": "", "ttl": "3000"}
    if method != "GET" and rng.random() < 0.01:
        given["wait"] = "true"
    if key != "/" and rng.random() < 0.1:
        key += "/"
    in_body = {name: value for name, value in given.items() if method in ("PUT", "POST") and rng.random() < 0.7}
    query = {name: value for name, value in given.items() if name not in in_body}
    if "value" in in_body and rng.random() < 0.05:
        query["value"] = "loses against the body"
    return method, key, urlencode(in_body) or None, query


def comparable(document, is_sorted=False):
    """Without what depends on the clock, and on the order of etcd's maps."""
    if not isinstance(document, dict):
        return document
    document = {name: comparable(value, is_sorted) for name, value in document.items()}
    if "nodes" in document:
        nodes = [comparable(node, is_sorted) for node in document["nodes"]]
        document["nodes"] = nodes if is_sorted else sorted(nodes, key=lambda node: node["key"])
    if "expiration" in document:
        document |= {"expiration": True, "ttl": round(document.get("ttl", 0), -3)}
    return document


def compare(quorate, etcd, seed, steps, updates_directories=True):
    """Asserts equal responses, live events and histories. Returns the actions and error codes that occurred.

    etcd 3.5 fails every update of a directory, and needs `updates_directories=False`.
    """
    until("etcd has written its cluster version", lambda: "not_decided" not in etcd.http("/version")[1])
    ours, theirs = Keys(quorate), Keys(etcd)
    # etcd's own records count in its index.
    while (start := theirs.put("/_pad").index) > ours.put("/_pad").index:
        while ours.get("/").index < start:
            ours.put("/_pad")
    rng, tree, seen = random.Random(seed), {}, set()

    def both(method, key, body=None, query=None):
        request = (method, key, body, query := query or {})
        expected = theirs.send(method, key, body, **query)
        if not updates_directories and expected.status == 500 and "Not a file" in expected.body["cause"]:
            return expected._replace(body=None)
        actual = ours.send(method, key, body, **query)
        actual = actual._replace(body=comparable(actual.body, is_sorted=True))
        assert actual == expected._replace(body=comparable(expected.body)), (seed, request, actual, expected)
        return expected

    streams = [[keys.stream(key, recursive=recursive) for keys in (ours, theirs)] for key, recursive in WATCHED]
    for step in range(steps):
        reply = both(*random_request(rng, tree))
        body = reply.body or {}
        seen.add(body.get("action") or body.get("errorCode"))
        if node := body.get("node", {}).get("key"):
            tree[node] = index_of(body)
        if step == steps // 2:
            both("DELETE", "/a", query={"recursive": "true"})
            both("PUT", "/a/b/c", "ttl=5000")
            # The servers expire it at different moments, so each is awaited.
            for keys in (ours, theirs):
                brief = keys.put("/a/b" if updates_directories else "/a/b/c", prevExist="true", ttl=0)
                keys.get("/a", wait="true", waitIndex=brief.index + 1, recursive="true")
    both("GET", "/", query={"recursive": "true"})

    # Each watcher gets a last event, so that none of the reads below can hang.
    for key, _ in WATCHED:
        key = key if key != "/" else "/c"
        both("DELETE", "/" + key.split("/")[1], query={"recursive": "true"})
        end = both("PUT", key, "value=end").index
    for watched, (actual, expected) in zip(WATCHED, streams, strict=True):
        last = None
        for event in expected:
            # etcd sends the removal of a watched node twice.
            if event == last:
                continue
            last, found = event, next(actual)
            assert comparable(found) == comparable(event), (seed, watched, found, event)
            if event["node"].get("value") == "end":
                break
    for _ in range(steps // 5):
        (key, recursive), since = rng.choice(WATCHED), rng.randint(max(start + 1, end - 990), end - 2 * len(WATCHED))
        query = {"wait": "true", "waitIndex": since, "recursive": recursive}
        expected = theirs.get(key, **query)
        # etcd forgets to hide nodes when it searches its history.
        if "/_" not in expected.body["node"]["key"].removeprefix(key.rstrip("/")):
            both("GET", key, query=query)
    return seen - {None}


#: What a run of some hundred steps must have covered.
EVERYTHING = {"get", "set", "create", "update", "delete", "compareAndSwap", "compareAndDelete"}
EVERYTHING |= {100, 101, 102, 104, 105, 107, 108, 201, 202, 203, 209, 211, 212}
