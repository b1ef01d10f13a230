"""Reads a release's OpenAPI document, and fails if today's lacks one of its operations, parameters, fields or types."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

PROSE = ("description", "summary", "example", "examples")


def facts(node: object, path: str = "") -> Iterator[str]:
    if isinstance(node, dict):
        for key, value in node.items():
            if key not in PROSE or path.endswith(" properties"):
                yield from facts(value, f"{path} {key}")
    elif isinstance(node, list):
        for item in node:
            yield from facts(item, path)
    else:
        yield f"{path}: {node}"


lost = set(facts(json.load(sys.stdin))) - set(facts(json.loads(Path(sys.argv[1]).read_text())))
sys.exit("\n".join(["The OpenAPI document has lost:", *sorted(lost)]) if lost else 0)
