"""YAML against libyaml on generated documents.

YAML_SEEDS is the number of documents. With EARLIER_BINARY, a server of that binary must read each as one at cluster
version 8 does. YAML_TEST_SUITE is a checkout of the branch `data` of github.com/yaml/yaml-test-suite.
"""

import json
import os
import random
import re
from pathlib import Path

import pytest
import quorate
import yaml
from documents_support import config, failure, key_flags, publish

LIST = 'hosts: [\n  "a",\n  "b"\n]\n'
WORDS = ["a", "two words", "1.10", "007", "no", "~", "null", "Null", "é订", "http://h:80/p", "a#b", "-x", "${x}"]
QUOTED = ["", "a: b", " # ", "[x], {y}", "é\U0001f600", "*a"]
NOISE = [*"\t\n\r :,-?#&*!|>'\"[]{}%\\\x85\u2028\ufeff", "\n  ", ": ", "- ", "!t", "!!str ", "\n...\n", "<<: "]


class Author:
    """Writes a document in any of the styles that people use."""

    def __init__(self, seed):
        self.random, self.anchors, self.maps, self.count = random.Random(seed), [], [], 0

    def pick(self, *choices):
        return self.random.choice(choices)

    def key(self):
        self.count += 1
        return self.pick("k{}", "k{}", '"k {}"', "'k{}'").format(self.count)

    def gap(self, indent):
        margin = " " * self.pick(0, indent, indent + 2)
        return self.pick("", " ", f"\n{margin}", f" # note\n{margin}")

    def scalar(self, indent, in_brackets):
        text = self.pick(*QUOTED)
        wrapped = f"one\n{' ' * self.pick(0, indent, indent + 2)}two"
        plain = self.pick(*WORDS[: -1 if in_brackets else None])
        return self.pick(plain, plain, f"'{text}'", f'"{text}\\t\\u00e9"', f'"{wrapped}"', f"'{wrapped}'", "!!str 1")

    def flow(self, indent, depth):
        kind = self.pick("scalar", "scalar", "alias", *["list", "map"] * (depth < 4))
        if kind == "alias" and self.anchors:
            return f"*{self.pick(*self.anchors)} "
        if kind in ("scalar", "alias"):
            return self.scalar(indent, True)
        items = [self.gap(indent) + (f"{self.key()}: " if kind == "map" else "") for _ in range(self.pick(0, 1, 2, 3))]
        body = ",".join(item + self.flow(indent, depth + 1) for item in items) + self.pick("", "," * bool(items))
        return ("[{}]" if kind == "list" else "{{{}}}").format(body + self.gap(indent))

    def value(self, indent, depth):
        """Follows a colon or a dash."""
        kind = self.pick("scalar", "flow", "flow", "block", *["list", "map"] * (depth < 3))
        if kind == "flow":
            return f" {self.flow(indent, depth)}\n"
        self.count += 1
        anchor, inner = self.pick(None, None, f"a{self.count}"), " " * (indent + 2)
        if kind == "scalar":
            text = f" {self.scalar(indent, False)}{self.pick('', ' # note')}\n"
        elif kind == "block":
            text = f" {self.pick('|', '>', '|-', '>+')}\n{inner}one [\n\n{inner}two\n"
        elif kind == "list":
            text = "\n" + "".join(f"{inner}-{self.value(indent + 2, depth + 1)}" for _ in range(self.pick(1, 2)))
        else:
            text = "\n" + self.map(indent + 2, depth + 1)
        if not anchor:
            return text
        self.anchors.append(anchor)
        self.maps += [anchor] * (kind == "map")
        return f" &{anchor}{text}"

    def map(self, indent, depth):
        merge = [f"<<: *{self.pick(*self.maps)}\n"] if self.maps and self.pick(True, False) else []
        entries = [f"{self.key()}:{self.value(indent, depth)}" for _ in range(self.pick(1, 2, 3))]
        return "".join(" " * indent + entry for entry in merge + entries)

    def document(self):
        text = self.pick("", "", "---\n", "%YAML 1.1\n---\n", "# note\n") + self.map(0, 0)
        return self.pick(text, text, text.replace("\n", "\r\n"), text.removesuffix("\n"))

    def mistyped(self, text):
        for _ in range(self.pick(1, 2, 3)):
            at = self.random.randrange(len(text))
            text = text[:at] + self.pick("", *NOISE) + text[at + self.pick(0, 1) :]
        return text


def entries(node):
    own, merged = {}, {}
    for key, value in node.value:
        if not isinstance(key, yaml.ScalarNode) or key.value in own or not key.value:
            raise ValueError("no valid key")
        if key.value != "<<" or key.style:
            own[key.value] = value
            continue
        for other in value.value if isinstance(value, yaml.SequenceNode) else [value]:
            if not isinstance(other, yaml.MappingNode):
                raise ValueError("no map to merge")
            merged = entries(other) | merged
    return merged | own


def flat(node, key):
    if isinstance(node, yaml.ScalarNode):
        is_null = (
            not node.style and node.value in ("~", "null", "Null", "NULL") and not node.tag.endswith(("!str", ":str"))
        )
        return {key: "" if is_null else node.value}
    if isinstance(node, yaml.SequenceNode):
        children = {f"{key}[{index}]": item for index, item in enumerate(node.value)}
    else:
        children = {f"{key}.{name}" if key else name: value for name, value in entries(node).items()}
    return {name: value for path, child in children.items() for name, value in flat(child, path).items()} or {key: ""}


def by_libyaml(text):
    """The values, or None unless it is one map that a document may be."""
    try:
        root = yaml.compose(text, yaml.CLoader)
        return flat(root, "") if isinstance(root, yaml.MappingNode) and root.value else None
    except (yaml.YAMLError, ValueError, RecursionError):
        return None


def values(server, name):
    return json.loads(server.http(f"/v1/configs/{name}/content?values=true")[1])["values"]


def by_server(server, text, name="a.yaml"):
    body, headers = json.dumps({"content": text}), {"Content-Type": "application/json"}
    status, said = server.http(f"/v1/configs/{name}", body, method="PUT", headers=headers)
    assert status in (200, 400), (text, said)
    return values(server, name) if status == 200 else None


def generated():
    """Pairs of an ordinary document and a mistyped one."""
    for seed in range(int(os.environ.get("YAML_SEEDS", "80"))):
        author = Author(seed)
        ordinary = author.document()
        yield ordinary, author.mistyped(ordinary)


def test_generated_documents_have_the_values_of_libyaml(servers):
    server = servers.start("serve")
    for ordinary, mistyped in generated():
        assert by_server(server, ordinary) == by_libyaml(ordinary) is not None, ordinary
        expected, found = by_libyaml(mistyped), by_server(server, mistyped)
        # Only YAML 1.1 breaks a line at these letters, skips a byte order mark, or ends an anchor at a sign.
        if None not in (expected, found) and not re.search(r"[\x85\u2028\ufeff]|&a\d+[^\d\s]", mistyped):
            assert found == expected, mistyped


@pytest.mark.skipif("EARLIER_BINARY" not in os.environ, reason="needs EARLIER_BINARY")
def test_stored_versions_are_read_as_by_an_earlier_release(servers):
    server, earlier = servers.start("serve", "--max-cluster-version", "8"), servers.member("serve")
    earlier.command[0] = os.environ["EARLIER_BINARY"]
    earlier.start().wait()
    for texts in generated():
        assert [by_server(server, text) for text in texts] == [by_server(earlier, text) for text in texts], texts


def flat_json(value, key):
    if not isinstance(value, dict):
        return {key: value}
    parts = [flat_json(child, f"{key}.{name}" if key else name) for name, child in value.items()]
    return {name: child for part in parts for name, child in part.items()} if value or not key else {key: {}}


@pytest.mark.skipif("YAML_TEST_SUITE" not in os.environ, reason="needs YAML_TEST_SUITE")
def test_the_documents_of_the_yaml_test_suite_have_its_values(servers):
    server, different, count = servers.start("serve"), set(), 0
    with quorate.Client(server.client) as client:
        for case in Path(os.environ["YAML_TEST_SUITE"]).glob("[A-Z0-9]*/**/in.json"):
            try:
                expected = json.loads(case.read_text())
            except ValueError:
                continue
            # A document is a map or a list.
            if not isinstance(expected, dict | list) or case.with_name("error").exists():
                continue
            count, found = count + 1, None
            if by_server(server, case.with_name("in.yaml").read_bytes().decode()) is not None:
                with client.config("a.yaml", document=True, json=True) as config:
                    found = dict(config.snapshot())
            if found != flat_json(expected, "content" if isinstance(expected, list) else ""):
                different.add(str(case.parent.relative_to(os.environ["YAML_TEST_SUITE"])))
                print(case.parent, case.with_name("in.yaml").read_text(), found, expected, sep="\n")
    # The suite gives a block at the end of a file a line break, which PyYAML and SnakeYAML do not.
    assert count > 150 and different == {"JEF9/02", "L24T/01"}, count


#: A text, its values, and those of a version that was stored before cluster version 9.
CORNERS = [
    ("a: |\n  b", {"a": "b"}, {"a": "b\n"}),
    ("a: >\n  b\n  c", {"a": "b c"}, {"a": "b c\n"}),
    ("a: |\n", {"a": ""}, {"a": "\n"}),
    ("a: Null\nb: NULL\nc: 'Null'", {"a": "", "b": "", "c": "Null"}, {"a": "Null", "b": "NULL", "c": "Null"}),
    ('{\n\t"a":\t"\\ud83d\\ude00"\n}', {"a": "\U0001f600"}, None),
    ('a: "b"#c', None, {"a": "b"}),
]


def test_a_version_keeps_its_values_until_it_is_published_again(servers):
    server = servers.start("serve", "--max-cluster-version", "8")
    for number, (text, _, stored) in enumerate(CORNERS):
        assert by_server(server, text, f"{number}.yaml") == stored, text
    assert "version 9" in failure(publish(server, ".env", "A=1", check=False))[1]
    server.stop()
    server.command.remove("--max-cluster-version")
    server.command.remove("8")
    server.start().wait()
    publish(server, ".env", "A=1")
    assert "0.yaml" in server.quorate("doctor", check=False).stdout
    for number, (text, expected, stored) in enumerate(CORNERS):
        assert stored is None or values(server, f"{number}.yaml") == stored, text
        assert by_server(server, text, f"{number}.yaml") == expected, text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        # libyaml rejects these, or reads them differently.
        ("a: &x.y 1\nb: *x.y", {"a": "1", "b": "1"}),
        ("a: [::1, ?b]", {"a[0]": "::1", "a[1]": "?b"}),
        ("a: 'b \u2028 c'", {"a": "b \u2028 c"}),
        # Some parsers panic on these.
        ("a: [!t, b]", {"a[0]": "", "a[1]": "b"}),
        ('a: "\\', None),
    ],
)
def test_the_corners_of_yaml_1_2(servers, text, expected):
    assert by_server(servers.start("serve"), text) == expected


@pytest.mark.parametrize("version", ["8", "9"])
def test_limits_mistakes_and_secrets_after_a_list_that_closes_below_its_key(servers, version):
    server = servers.start("serve", "--max-cluster-version", version, *key_flags(servers, "ab" * 32))
    bomb = "a0: &a0 [x, x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60))
    for rest, message in [
        (bomb, "at most 10000 values"),
        ("a: " + "[" * 500_000, "nested more than 64 deep"),
        ("a: [" + "1," * 400_000 + "]", "at most 10000 values"),
        (f"a: &a {'x' * 500_000}\nb: [{'*a,' * 40}]", "more than 16 MiB"),
        ("...\n" + "".join(f"%TAG !t{n}! x\n" for n in range(50_000)), "line "),
        ("a: &a [*a]", "line 5: an alias is inside its own anchor"),
        ("a: 1\na: 2", "line 6: a: this key is given twice"),
        ("a: 'b\nc: d\n", "line 5: "),
        ("a: @b@", "put the value in quotes"),
    ]:
        assert message in failure(publish(server, "a.yaml", LIST + rest, check=False))[1]

    text = LIST + "é: &a !t ${secret:s} # kept\nb: |\n  ${secret:s}\nc: *a\n"
    publish(server, "a.yaml", text, "--secret", "s=env:S", env=os.environ | {"S": 'x"y'})
    filled = LIST + 'é: &a !t "x\\"y" # kept\nb: "x\\"y\\n"\nc: *a\n'
    assert config(server, "get", "a.yaml", "--effective").stdout == filled


def test_a_tab_as_indentation_gets_a_hint(servers):
    server = servers.start("serve")
    for before in "", LIST:
        for rest in "a:\n\tb: 1\n", "a:\n  b: 1\n\tc: 2\n", "a: |\n  b\n\tc\n", "a: |\n\tb\n":
            message = failure(publish(server, "a.yaml", before + rest, check=False))[1]
            assert message.endswith("; indent with spaces, not tabs\n")
        assert "put the value in quotes" in failure(publish(server, "a.yaml", before + "a:\t@b", check=False))[1]


def test_a_schema_and_a_policy_may_have_a_list_that_closes_below_its_key(servers, tmp_path):
    server = servers.start("serve")
    server.quorate(
        "policy", "apply", "-", stdin='service: shop\ncallers:\n  verified: false\n  allow: [\n    "web"\n  ]\n'
    )
    (schema := tmp_path / "schema").write_text('required: [\n  "hosts"\n]\n')
    assert "hosts" in failure(publish(server, "a.yaml", "a: 1", "--schema", schema, check=False))[1]
    publish(server, "a.yaml", LIST, "--schema", schema)
    assert values(server, "a.yaml") == {"hosts[0]": "a", "hosts[1]": "b"}
