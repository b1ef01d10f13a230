"""Writes the Python reference with pdoc into the directory that the argument names.

By itself, pdoc omits the members of private base classes, the stubs of re-exported native names, and `#:` comments.
"""

import importlib
import inspect
import pkgutil
import re
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

# The lints' environment has no pdoc, so mypy could not follow an import statement.
pdoc = importlib.import_module("pdoc")
load = pdoc.doc.Module.from_name


def load_stubs() -> Any:
    """Describes the native module from its stubs. Their forward references need postponed annotations."""
    source = load("quorate").source_file.with_name("_quorate.pyi").read_text(encoding="utf-8")
    # pdoc resolves annotations in the registered module.
    module = sys.modules["quorate._stubs"] = ModuleType("quorate._stubs")
    exec(f"from __future__ import annotations\n{source}", vars(module))
    return pdoc.doc.Module(module)


def complete(member: Any) -> None:
    """Adds the omitted parts to pdoc's description of a public name."""
    module, name = member.taken_from
    # The native classes give the package as their module.
    if module in ("quorate", "quorate._quorate") and (stub := stubs.get(name)):
        for part in ("docstring", "signature", "annotation"):
            if value := getattr(stub, part, None):
                setattr(member, part, value)
    elif member.kind == "variable" and not member.docstring:
        # A type alias does not record the module that defines it.
        member.docstring = comment(module, name) if "." in name else comment("quorate._values", member.name)
    if member.kind == "class":
        member.own_members = [each for each in member.members.values() if is_for_users(each)]
        for each in member.own_members:
            complete(each)


def is_for_users(member: Any) -> bool:
    """Excludes other libraries' members, and the constructors that take the SDK's native objects."""
    if member.name == "__init__" and "_quorate." in str(inspect.get_annotations(member.obj)):
        return False
    return bool(member.taken_from[0].startswith("quorate"))


def comment(module: str, name: str) -> str:
    """Returns the `#:` comment above a variable's definition."""
    owner, _, variable = name.rpartition(".")
    source = pdoc.doc_ast.get_source(getattr(sys.modules[module], owner, sys.modules[module]))
    found = re.search(rf"((?:^ *#:.*\n)+) *(?:self\.)?{variable}\b", source, re.MULTILINE)
    return re.sub(r" *#: ?", "", found[1]) if found else ""


stubs = load_stubs()
adapters = [each.name for each in pkgutil.iter_modules(load("quorate").obj.__path__) if each.name[0] != "_"]
modules = {name: load(name) for name in ["quorate", *(f"quorate.{adapter}" for adapter in adapters)]}
modules["quorate"].submodules = list(modules.values())[1:]
pdoc.render.configure(show_source=False)
for module in modules.values():
    for member in module.own_members:
        complete(member)
files = {f"{name.replace('.', '/')}.html": pdoc.render.html_module(each, modules) for name, each in modules.items()}
files |= {"index.html": pdoc.render.html_index(modules), "search.js": pdoc.render.search_index(modules)}
for name, text in files.items():
    path = Path(sys.argv[1], name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")
