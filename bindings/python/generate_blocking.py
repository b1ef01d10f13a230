"""Generates the blocking client from the asyncio one: ``_syncNAME.py`` from each ``_asyncNAME.py``.

make and pip run this, but maturin alone does not, and git ignores the results. What only works with tasks is in
``_tasks.py``, and has a hand-written counterpart in ``_threads.py``.
Comments are lost, so a public attribute needs a docstring, not ``#:``.

The argument is the package's directory; by default, the one beside this.
"""

import ast
import re
import sys
from pathlib import Path

PACKAGE = Path(__file__).parent / "python/quorate"
#: Patterns and their replacements. They also apply to strings, so that docstrings name the right classes.
REPLACEMENTS = {
    # Such a paragraph of a docstring is not true of the blocking client.
    r'(?s)\n\n *With asyncio\b.*?(?=\n\n|""")': "",
    r"\b([Aa])n(?= ``async with)": r"\1",
    r"\basync (?=def|with|for)|\bawait |Async(?=[A-Z])": "",
    r"\b__a(enter|exit|next)__\b": r"__\1__",
    r"\bquorate\._async": "quorate._sync",
    r"\bquorate\._tasks\b": "quorate._threads",
    r"\bTasks\b": "Threads",
    r"\btask_id\b": "thread_id",
    r"\bcheck_in_task\b": "check_on_thread",
    r"\bawait_job\b": "call_job",
}
#: Parameters, arguments, assignments and context managers with these names are left out.
ONLY_ASYNCIO = {"cancel_on_loss", "_cancel_on_loss", "_kind", "stopped_before_uvicorn"}


def names(node: ast.AST) -> set[str]:
    """The variables, attributes and parameters that a piece of code mentions."""
    return {getattr(each, field, "") for each in ast.walk(node) for field in ("id", "attr", "arg")}


def is_shared(node: ast.AST) -> bool:
    return ONLY_ASYNCIO.isdisjoint(names(node))


class Blocking(ast.NodeTransformer):
    """The changes that need the code's structure. It works from the leaves up."""

    def visit(self, node: ast.AST) -> object:
        match self.generic_visit(node):
            case ast.Call(ast.Attribute(ast.Name("_loop"), "run"), [operation]):
                return ast.Call(ast.Attribute(operation, "wait"), [], [])
            case ast.Subscript(ast.Name("Entering" | "Awaitable"), result):
                return result
            case ast.FunctionDef(body=[*_, ast.FunctionDef("make") as make, ast.Return()]) as function:
                # It ends with `return Entering(make)`.
                function.body[-2:] = make.body
            case ast.Call() as call:
                call.args = list(filter(is_shared, call.args))
                call.keywords = list(filter(is_shared, call.keywords))
            case ast.arguments() as given:
                given.args = list(filter(is_shared, given.args))
                pairs = zip(given.kwonlyargs, given.kw_defaults, strict=True)
                given.kw_defaults = [default for parameter, default in pairs if is_shared(parameter)]
                given.kwonlyargs = list(filter(is_shared, given.kwonlyargs))
            case ast.Assign([target]) if not is_shared(target):
                return None
            case ast.With([manager], body) if not is_shared(manager):
                return body
        return node


def blocking(source: str) -> str:
    for pattern, replacement in REPLACEMENTS.items():
        source = re.sub(pattern, replacement, source)
    Blocking().visit(module := ast.parse(source))
    used = names(module) | {"annotations"}
    for statement in module.body.copy():
        if isinstance(statement, ast.ImportFrom):
            statement.names = [alias for alias in statement.names if alias.name in used]
            if not statement.names:
                module.body.remove(statement)
    return ast.unparse(module)


def generate(package: Path = PACKAGE) -> None:
    for source in package.glob("_async*.py"):
        code = f"# Generated from {source.name}. Do not edit.\n{blocking(source.read_text(encoding='utf-8'))}\n"
        source.with_name(source.name.replace("_async", "_sync")).write_text(code, encoding="utf-8")


if __name__ == "__main__":
    generate(*map(Path, sys.argv[1:]))
