"""Go: the exported functions and methods of the package `quorate`, and the fields of its options."""

from __future__ import annotations

import re
from collections import defaultdict
from functools import cache
from pathlib import Path

import tree_sitter
import tree_sitter_go

from .syntax import field, of_type, parse, text, walk

SOURCE = Path(__file__).parents[3] / "bindings/go"
#: The structs whose fields are options or the properties of a handle. The others are results.
OPTIONS = re.compile(r".*Options|InstanceUpdate|Txn|Item")
#: Methods that implement the standard library's interfaces.
STANDARD = {"String", "GoString", "Error", "Is", "Unwrap", "LogValue", "Format", "MarshalText", "MarshalJSON"}


def surface() -> set[str]:
    members: dict[str, set[str]] = defaultdict(set)
    embedded: dict[str, set[str]] = defaultdict(set)
    for method in _nodes("method_declaration"):
        members[_type_name(method.child_by_field_name("receiver"))].add(field(method, "name"))
    for spec in _nodes("type_spec"):
        name = field(spec, "name")
        for member in (node for node in walk(spec) if node.type == "field_declaration"):
            names = of_type(member, "field_identifier")
            if not names:
                embedded[name].add(_type_name(member))
            elif OPTIONS.fullmatch(name):
                members[name] |= set(map(text, names))

    def with_promoted(name: str) -> set[str]:
        return members[name].union(*map(with_promoted, embedded[name]))

    found = {field(function, "name") for function in _nodes("function_declaration")}
    for name in (field(spec, "name") for spec in _nodes("type_spec")):
        found |= {f"{name}.{member}" for member in with_promoted(name) - STANDARD}
    return {name for name in found if all(part[0].isupper() for part in name.split("."))}


def codes() -> dict[str, str]:
    """Constant by the code's name."""
    constants = [spec for spec in _nodes("const_spec") if field(spec, "type") == "Code"]
    return {field(spec, "value").strip('"'): field(spec, "name") for spec in constants}


@cache
def _nodes(kind: str) -> list[tree_sitter.Node]:
    return [node for root in _files() for node in walk(root) if node.type == kind]


@cache
def _files() -> list[tree_sitter.Node]:
    paths = [path for path in SOURCE.glob("*.go") if not path.name.endswith("_test.go")]
    return [parse(tree_sitter_go.language(), path.read_bytes()) for path in paths]


def _type_name(node: tree_sitter.Node | None) -> str:
    """The name within `(s *Stream[T])`."""
    assert node is not None
    return next(text(each) for each in walk(node) if each.type == "type_identifier")
