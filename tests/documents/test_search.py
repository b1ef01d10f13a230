"""The search inside documents: what it finds, what it must never reveal, and its bounds."""

import json
import random
from urllib.parse import urlencode

import pytest
from canary import FAST
from console_support import add_user, api, secure
from documents_support import KEY, Fleet, config, failure, key_flags, publish, shown
from edge_support import FLAGS, Edge
from migration_support import Nacos, cluster


@pytest.fixture(scope="module")
def member(module_servers):
    return cluster(module_servers, 1, *FAST, *key_flags(module_servers, KEY))[0]


def put(server, namespace, name, content, user=None, **fields):
    body = {"content": content, "format": "yaml" if name.endswith(".yaml") else "text"} | fields
    api(server, "PUT", f"/v1/configs/{name}?namespace={namespace}", body, user)


def search(server, namespace, text, user=None, status=200, **query):
    query = urlencode({"namespace": namespace, "text": text} | query)
    return api(server, "GET", f"/v1/search/configs?{query}", user=user, status=status)


def pages(server, *arguments, **query):
    found = [search(server, *arguments, **query)]
    while "next" in found[-1]:
        found.append(search(server, *arguments, **query, after=found[-1]["next"]))
    return found


def names(page):
    return [document["name"] for document in page["documents"]]


def states(page):
    return {found["name"]: [version["state"] for version in found["versions"]] for found in page["documents"]}


def test_the_lines_are_those_that_a_plain_scan_finds(member):
    chance = random.Random(1)

    def text(length):
        return "".join(chance.choices("aAbB.*[ éÉЖж😀ẞ", k=length))

    contents = {f"{n:02}": [text(chance.choice([0, 5, 30, 400])) for _ in range(n * 5 + 2)] for n in range(12)}
    for name, lines in contents.items():
        put(member, "scan", name, chance.choice(["\n", "\r\n"]).join(lines))
    for n in range(30):
        wanted, match_case = "a" + text(n % 4), n % 3 == 0
        fold = str if match_case else str.lower
        found = pages(member, "scan", wanted, match_case=match_case, limit=5)
        versions = {document["name"]: document["versions"] for page in found for document in page["documents"]}
        assert [name for page in found for name in names(page)] == sorted(versions)
        for name, lines in contents.items():
            numbers = [number for number, line in enumerate(lines, 1) if fold(wanted) in fold(line)]
            [version] = versions.get(name, [{"lines": [], "total_lines": 0}])
            assert [line["number"] for line in version["lines"]] == numbers[:20]
            assert version["total_lines"] == len(numbers)
            for line in version["lines"]:
                assert fold(line["text"][line["start"] : line["end"]]) == fold(wanted)
                assert line["text"].strip("…") in lines[line["number"] - 1] and len(line["text"]) <= 202 + len(wanted)


def test_it_covers_the_versions_in_use_and_drafts_but_no_history(member):
    publish(member, "app.yaml", "host: db0")
    publish(member, "app.yaml", "host: db1")
    publish(member, "search", "db1", "--format", "text")
    assert api(member, "GET", "/v1/configs/search")["content"] == "db1"
    config(member, "delete", "search")
    with Fleet([member], "app", 2):
        publish(member, "app.yaml", "n: 1\nhost: db2", "--steps", 50, "--paused")
        publish(member, "later.yaml", "host: db3", "--draft")
        assert config(member, "search", "DB").stdout.splitlines() == [
            "default/app.yaml, version 2 (current)",
            "     1: host: db1",
            "default/app.yaml, version 3 (releasing)",
            "     2: host: db2",
            "default/later.yaml, version 1 (draft)",
            "     1: host: db3",
        ]
        config(member, "abort", "app.yaml")
    for arguments in ["db0"], ["db2"], ["DB1", "--match-case"]:
        code, message = failure(config(member, "search", *arguments, check=False))
        assert code == 6 and "-n '*'" in message

    nacos = Nacos(member.nacos)
    nacos.publish("gray.yaml", "host: db1", tenant="nacos")
    nacos.publish("gray.yaml", "host: db2", tenant="nacos", tag="x")
    # Readers of values keep the first version, because the second is invalid.
    nacos.publish("lapsed.yaml", "host: db1", tenant="nacos")
    nacos.publish("lapsed.yaml", "host: [", tenant="nacos")
    assert states(search(member, "nacos", "db")) == {"gray.yaml": ["current", "gray"], "lapsed.yaml": ["replaced"]}


def test_no_secret_is_matched_or_shown(member):
    put(member, "secret", "base.yaml", "url: pg://u:${secret:password}@db1", secrets={"password": "hunter2"})
    put(member, "secret", "heir.yaml", "n: 1", inherits=["base.yaml"])
    nacos = Nacos(member.nacos)
    nacos.publish("sealed.yaml", "p: hunter2@db1", tenant="secret")
    nacos.publish("sealed.yaml", "[hunter2@db1", tenant="secret", encryptedDataKey="hunter2")
    nacos.publish("cipher-aes-a", "hunter2@db1", tenant="secret")
    nacos.publish("cipher-aes-b", "hunter2@db1", "G", tenant="secret")
    assert "hunter2" in config(member, "get", "secret/heir.yaml", "--effective").stdout
    nothing = {"documents": [], "filtered": False, "encrypted": 3}
    assert search(member, "secret", "hunter2") == search(member, "secret", "hunter3") == nothing
    done = config(member, "search", "db1", "-n", "secret")
    assert done.stdout == "secret/base.yaml, version 1 (current)\n     1: url: pg://u:${secret:password}@db1\n"
    assert "encrypted documents were not searched: 3" in done.stderr


def test_unreadable_documents_change_no_response_at_a_member_or_an_edge_node(servers):
    member = servers.start("serve", *FLAGS)
    node = Edge(servers, member, "--read-only").start().wait()
    put(member, "shop", "cart-a", "db1")
    assert names(shown(node, "search", "db1", "-n", "*")) == names(search(node, "*", "db1")) == ["cart-a"]
    put(member, "shop", "cart-b", "db1")
    secure(member)
    user = add_user(member, "cart", [("read-config", "shop", "cart-*")])

    def responses():
        return [pages(member, "*", text, user=user, limit=1) for text in ("db1", "hidden")]

    before = responses()
    assert [(names(page), page["filtered"]) for page in before[0]] == [(["cart-a"], True), (["cart-b"], True)]
    for namespace, name in ("a", "cart-a"), ("shop", "cart"), ("shop", "cipher-a"), ("z", "z"):
        put(member, namespace, name, "db1 hidden", "root")
    for n in range(9):
        put(member, "shop", f"big-{n}", "x" * 1_000_000, "root")
    assert responses() == before
    assert [names(page) for page in pages(member, "*", "hidden", user="root")] == [["cart-a"], ["cart", "z"]]
    search(member, "*", "db1", status=401)


def test_pages_are_bounded_and_the_command_follows_them(member):
    for n in range(10):
        put(member, "large", f"big-{n}", "x" * 1_000_000)
    put(member, "large", "last", "needle")
    assert [names(page) for page in pages(member, "large", "needle")] == [[], ["last"]]
    assert names(shown(member, "search", "needle", "-n", "large")) == ["last"]
    assert len(json.dumps(search(member, "large", "x"))) < 5_000

    done = config(member, "search", "x", "-n", "large", "--limit", 2)
    assert "incomplete" in done.stderr and "--after large/big-1" in done.stderr
    page = shown(member, "search", "x", "-n", "large", "--limit", 1, "--after", "large/big-1")
    assert (names(page), page["next"]) == (["big-2"], "large/big-2")

    wide = "\n".join(["😀" * 100 + "needle" + "😀" * 100] * 20)
    documents = {f"{n:02}": {"content": wide, "format": "text"} for n in range(40)}
    api(member, "POST", "/v1/configs?namespace=wide", {"documents": documents})
    first, second = pages(member, "wide", "needle")
    assert names(first) + names(second) == list(documents)


def test_a_documents_text_cannot_control_the_terminal(member):
    put(member, "hostile", "a", "\x1b[2J db1 \r\u202e\x9b")
    line = config(member, "search", "db1", "-n", "hostile").stdout.splitlines()[1]
    assert line == r"     1: \u{1b}[2J db1 \r\u{202e}\u{9b}"


@pytest.mark.parametrize("text", ["", " ", "a\nb", "a" * 257], ids=["empty", "blank", "two lines", "long"])
def test_an_unusable_text_is_rejected(member, text):
    code, message = failure(config(member, "search", text, check=False))
    assert code == 2 and "the text to search for" in message
    search(member, "*", text, status=400)
