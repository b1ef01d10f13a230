"""The same seeded random requests for keys, sessions and transactions, against Consul and against the server."""

import json
import random
import re
import time

import pytest
from consul_keys_support import Keys, encoded, start
from servers import TOOLS, until

KEYS = ["a", "ab", "a/", "a/b", "a/b/c", "a/c", "b", "b/x"]
PREFIXES = ["", "a", "a/", "a/b", "b/", "c"]
VERBS = ["set", "cas", "lock", "unlock", "get", "get-tree", "check-index", "check-session", "check-not-exists"]
VERBS += ["delete", "delete-cas", "delete-tree", "set", "lock"]
UNKNOWN = "00000000-0000-0000-0000-000000000001"


@pytest.fixture(scope="module")
def both(module_servers):
    servers, address = module_servers, module_servers.address()
    ports = {"http": address, "server": servers.address(), "serf_lan": servers.address()}
    ports = {name: int(one.split(":")[1]) for name, one in ports.items()} | {"dns": -1, "grpc": -1, "serf_wan": -1}
    config = servers.directory / "consul.json"
    config.write_text(json.dumps({"disable_update_check": True, "connect": {"enabled": False}, "ports": ports}))
    flags = ["-dev", "-bind=127.0.0.1", "-node=node", "-log-level=err", f"-config-file={config}"]
    servers.spawn("consul", TOOLS / "consul/bin/consul", "agent", *flags)
    theirs = Keys(address)
    theirs.destroy(until("Consul knows its node", theirs.session, ignoring=(OSError, AssertionError)))
    return start(servers, name="node")[1], theirs


class Side:
    """One server. Its indexes and session IDs differ from the other's, so both are named by their order."""

    def __init__(self, keys, root):
        self.keys, self.root, self.sessions, self.indexes = keys, root, [UNKNOWN], [0]
        self.modified, self.prefixes, self.risen = {}, {}, set()

    def observe(self):
        """All keys, and the prefixes that still have keys and whose index has risen."""
        replies = {prefix: self.keys.read(f"{self.root}{prefix}?recurse") for prefix in PREFIXES}
        state = replies[""].json() if replies[""].status == 200 else []
        self.modified = {entry["Key"]: entry["ModifyIndex"] for entry in state}
        self.indexes += sorted(set(self.modified.values()) - set(self.indexes))
        before = self.prefixes
        self.prefixes = {prefix: reply.index for prefix, reply in replies.items() if reply.status == 200}
        self.risen = {prefix for prefix, index in self.prefixes.items() if index > before.get(prefix, 0)}
        assert all(index >= before.get(prefix, 0) for prefix, index in self.prefixes.items())
        return self.named(json.dumps(state))

    def named(self, text):
        for number, session in enumerate(self.sessions):
            text = text.replace(session, f"session-{number}")
        text = re.sub(r"modify index \d+ != \d+", "modify index", text)

        def rank(name, value):
            if name not in ("CreateIndex", "ModifyIndex"):
                return value
            return self.indexes.index(value) if value in self.indexes else "other"

        try:
            return json.loads(text, object_hook=lambda one: {name: rank(name, value) for name, value in one.items()})
        except ValueError:
            return text

    def request(self, rng):
        """Draws the same request on each side."""

        def key():
            return self.root + rng.choice(KEYS)

        def session():
            return rng.choice([*self.sessions[-3:] * 3, UNKNOWN])

        def index(name):
            return rng.choice([0, 1, *[self.modified.get(name, 0)] * 3])

        def operation():
            verb = rng.choice(VERBS)
            name = self.root + rng.choice(PREFIXES) if verb.endswith("tree") else key()
            fields = {"Value": encoded(rng.choice(["", "x"])), "Flags": rng.choice([0, 5]), "Index": index(name)}
            return {"KV": {"Verb": verb, "Key": name, "Session": session()} | fields}

        name, prefix, value = key(), self.root + rng.choice(PREFIXES), rng.choice(["", "x", "y"])
        put = f"kv/{name}?flags={rng.choice([0, 0, 5, 2**64 - 1])}"
        definition = {"behavior": rng.choice(["release", "delete"]), "LockDelay": "0s", "TTL": rng.choice(["", "1h"])}
        choices = [
            (3, "PUT", put, value),
            (2, "PUT", f"{put}&cas={index(name)}", value),
            (5, "PUT", f"{put}&acquire={session()}", value),
            (4, "PUT", f"{put}&release={session()}", value),
            (1, "DELETE", f"kv/{name}", None),
            (1, "DELETE", f"kv/{name}?cas={index(name)}", None),
            (0.3, "DELETE", f"kv/{prefix}?recurse", None),
            (2, "GET", f"kv/{name}{rng.choice(['', '?raw', '?stale', '?consistent'])}", None),
            (3, "GET", f"kv/{prefix}?{rng.choice(['recurse=false&raw', 'keys', 'keys&recurse&separator=/'])}", None),
            (8, "PUT", "txn", [operation() for _ in range(rng.randint(0, 4))]),
            (1, "PUT", "session/create", definition),
            (0.7, "PUT", f"session/destroy/{session()}", None),
            (0.5, "PUT", f"session/renew/{session()}", None),
            (0.5, "GET", f"session/info/{session()}", None),
        ]
        return rng.choices(choices, [choice[0] for choice in choices])[0][1:]

    def send(self, method, path, body):
        reply = self.keys.send(method, path, body)
        if path == "session/create" and reply.status == 200:
            self.sessions.append(reply.json()["ID"])
        state, document = self.observe(), self.named(reply.text)
        if path == "txn" and isinstance(document, dict):
            # Consul adds its internal query metadata to a transaction that only reads.
            document = {name: document[name] for name in ("Results", "Errors")}
            for result in document["Results"] or []:
                # For a write that changes nothing, Consul 1.7 returns an index that the key does not get.
                if result["KV"]["Value"] is None:
                    del result["KV"]["ModifyIndex"]
        if path.startswith("session/") and isinstance(document, list):
            document = [one | {"CreateIndex": 0, "ModifyIndex": 0} for one in document]
        return reply.status, document, state


@pytest.mark.parametrize("seed", range(10))
def test_random_requests_get_consuls_responses(both, seed):
    sides = [(Side(keys, f"{seed}/"), random.Random(seed)) for keys in both]
    for step in range(300):
        requests = [side.request(rng) for side, rng in sides]
        ours, theirs = (side.send(*request) for (side, _), request in zip(sides, requests, strict=True))
        assert ours == theirs, (step, requests[1])
        ours, theirs = (side.risen for side, _ in sides)
        # Consul also counts a key that a transaction creates and deletes again.
        assert ours == theirs or (ours < theirs and "'delete" in str(requests[1])), (step, requests[1])


@pytest.mark.parametrize(
    "definition",
    [
        None,
        {"name": "n", "ttl": "10s", "lockdelay": 5},
        {"LockDelay": 5000, "Checks": []},
        {"LockDelay": "1ms", "NodeChecks": ["serfHealth"], "TTL": "0s"},
        {"LockDelay": 0.001, "Behavior": "delete"},
        {"TTL": "9s"},
        {"TTL": "25h"},
    ],
)
def test_session_definitions_mean_the_same(both, definition):
    def create(keys):
        side = Side(keys, "unused/")
        status, document, _ = side.send("PUT", "session/create", definition)
        return side.send("GET", f"session/info/{side.sessions[-1]}", None) if status == 200 else (status, document)

    assert create(both[0]) == create(both[1])


def test_a_session_expires_after_twice_its_ttl_and_delays_its_keys(both):
    began, waits = time.monotonic(), []
    for keys in both:
        assert keys.put(f"expiring?acquire={keys.session(TTL='10s', LockDelay='10s')}", "v")
        waits.append(keys.begin("GET", f"kv/expiring?index={keys.read('expiring').index}"))
    for keys, wait in zip(both, waits, strict=True):
        [entry] = wait().json()
        assert time.monotonic() - began >= 20
        assert (entry["Value"], entry.get("Session")) == (encoded("v"), None)
        assert keys.put(f"expiring?acquire={keys.session()}") is False
    for keys in both:
        until("the delay is over", lambda keys=keys: keys.put(f"expiring?acquire={keys.session()}"))
        assert time.monotonic() - began >= 30
