"""Java and Kotlin: the public methods of the package `io.quorate`, and its Kotlin extensions."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import tree_sitter
import tree_sitter_java

from .syntax import field, of_type, parse, walk

SOURCE = Path(__file__).parents[3] / "bindings/jvm/sdk/src/main"
OF_EVERY_OBJECT = {"toString", "equals", "hashCode", "compareTo"}
#: The Kotlin names that do not follow the rule.
SUSPENDING = {
    "waitLost": "awaitLost",
    "waitEvicted": "awaitEvicted",
    "waitStopping": "awaitStopping",
    "await": "awaitOpen",
}


def surface() -> set[str]:
    """The blocking methods of classes, and their parameters. Most records, enums and exceptions are only values."""
    return {name for name in java_names() if "Async" not in name}


def missing_forms(java: set[str], kotlin: set[str]) -> Iterator[str]:
    """Checks that a call that waits has all its forms: `put`, `putAsync` and Kotlin's `awaitPut`."""
    for future in sorted(name for name in java if name.endswith("Async") and name != "EventStream.forEachAsync"):
        blocking = future.removesuffix("Async")
        receiver, _, method = blocking.partition(".")
        suspending = f"{receiver}.{SUSPENDING.get(method) or 'await' + method[0].upper() + method[1:]}"
        if blocking not in java:
            yield f"Java has {future}, but no {blocking}"
        if suspending not in kotlin:
            yield f"Java has {future}, but Kotlin has no {suspending}"


def codes() -> dict[str, str]:
    """Constant by the code's name."""
    names = [field(node, "name") for node in walk(_files()["ErrorCode"]) if node.type == "enum_constant"]
    return {name.lower(): f"ErrorCode.{name}" for name in names}


def java_names() -> set[str]:
    classes = [each for root in _files().values() for each in of_type(root, "class_declaration")]
    classes += of_type(_files()["ConfigSnapshot"], "record_declaration")
    return {name for each in classes if not field(each, "name").endswith("Exception") for name in _methods(each, "")}


def kotlin_names() -> set[str]:
    extension = re.compile(r"^public suspend fun (?:<[^(]*?>\s+)?(\w+)(?:<\w+>)?(\.\w+)\(", re.MULTILINE)
    return {"".join(found) for path in SOURCE.glob("kotlin/**/*.kt") for found in extension.findall(path.read_text())}


@cache
def _files() -> dict[str, tree_sitter.Node]:
    sources = {path.stem: path.read_bytes() for path in SOURCE.glob("java/io/quorate/*.java")}
    # The grammar does not accept `this` as a resource.
    grammar = tree_sitter_java.language()
    return {name: parse(grammar, source.replace(b"try (this)", b"try (it)")) for name, source in sources.items()}


def _methods(declaration: tree_sitter.Node, outer: str) -> Iterator[str]:
    """The public methods of a public class and of its nested classes, and their parameters."""
    body = declaration.child_by_field_name("body")
    if body is None or not _is_public(declaration):
        return
    name = outer + field(declaration, "name")
    for components in of_type(declaration, "formal_parameters"):
        yield from (f"{name}.{field(each, 'name')}" for each in of_type(components, "formal_parameter"))
    for method in filter(_is_public, of_type(body, "method_declaration")):
        if field(method, "name") not in OF_EVERY_OBJECT:
            yield (qualified := f"{name}.{field(method, 'name')}")
            for parameter in of_type(*of_type(method, "formal_parameters"), "formal_parameter"):
                yield f"{qualified}({field(parameter, 'name')})"
    for nested in of_type(body, "class_declaration"):
        yield from _methods(nested, f"{name}.")


def _is_public(declaration: tree_sitter.Node) -> bool:
    return any(of_type(modifiers, "public") for modifiers in of_type(declaration, "modifiers"))
