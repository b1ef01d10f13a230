"""Compares what every language really offers with the one list, `operations.py`.

Fails if a language lacks an operation, an option or an error code, or has one that the list does
not know. Writes `docs/reference/sdk-operations.md` and the README's table of gaps, or with `--check` fails
if they are not up to date.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase
from pathlib import Path

import summary
from operations import BESIDE, GROUPS, GUARDS, LANGUAGES
from quorate import _quorate
from spelling import Lacks
from surfaces import c, go, jvm, node, python, rust

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/sdk-operations.md"

SURFACES: dict[str, tuple[Callable[[], set[str]], Callable[[], dict[str, str]]]] = {
    "Rust": (rust.surface, rust.codes),
    "Python": (python.surface, python.codes),
    "asyncio": (python.async_surface, python.codes),
    "Node.js": (node.surface, node.codes),
    "C": (c.surface, c.codes),
    "Java": (jvm.surface, jvm.codes),
    "Go": (go.surface, go.codes),
}
#: What must be built before, and by which target.
NEEDED = {"Node.js": (node.INDEX, "node"), "C": (c.HEADER, "c")}
ROWS = [row for rows in GROUPS.values() for row in rows]


def differences(language: str, surface: set[str]) -> Iterable[str]:
    """What is not as the list says."""
    claimed: set[str] = set()
    for row in ROWS:
        spelled = row.spelled[language]
        if isinstance(spelled, Lacks):
            continue
        names = spelled.split()
        if row.name.startswith("guard.") and language in ("Python", "asyncio", "Node.js", "Go"):
            lock = "Lock" if language == "Go" else "LockGuard"
            members = [name.removeprefix(lock) for name in names if name.startswith(lock)]
            names += [guard + member for guard in (*GUARDS, "ScheduledRun", "Partition") for member in members]
        claimed |= set(names)
        for name in names:
            if name not in surface:
                yield f"{language} lacks {row.name}: there is no {name}"
    used: set[str] = set()
    for name in sorted(surface - claimed):
        patterns = [pattern for pattern in BESIDE[language] if fnmatchcase(name, pattern)]
        used |= set(patterns)
        # Only a name that the list uses for another thing makes an argument an option in C and Java.
        if not patterns and not (language in ("C", "Java") and "(" in name):
            yield f"{language} has {name}, which operations.py does not list"
    for pattern in BESIDE[language].keys() - used:
        yield f"{language} has no unlisted name that matches {pattern}"


def code_differences(language: str, codes: dict[str, str]) -> Iterable[str]:
    known = {name for _, name, _, _ in _quorate.error_codes()}
    yield from (f"{language} lacks the error code {name}" for name in sorted(known - codes.keys()))
    unknown = sorted(codes.keys() - known)
    yield from (f"{language} has an unknown error code {name}" for name in unknown)


def page(codes: dict[str, dict[str, str]]) -> str:
    """The table, for people."""
    lines = [
        "<!-- Generated from tests/parity/operations.py by `make docs`. Do not edit. -->",
        "",
        "# SDK operations",
        "",
        "Every SDK wraps the same Rust client. This page gives the name of each operation in each language, and",
        "`make test-parity` checks it against the packages.",
        "",
        "- A bold row is an operation. A row with a dot is one of its options, or a property of a handle.",
        "- `function(name)` is the parameter or option `name` of `function`.",
        "- A dash means that the language has no such name; the numbered [note](#notes) says why.",
        "- Durations are `Duration` in Rust, Java and Go, seconds in Python, and milliseconds in Node.js and C.",
        "- Python's asyncio classes have the prefix `Async`, as in `AsyncClient`.",
        "- In Java, a method that waits has a twin that returns a `CompletableFuture`: `put` and `putAsync`.",
        "- Kotlin uses the Java API, and has a suspending extension for each such twin: `awaitPut`. The irregular names are",
        "  " + ", ".join(f"`{kotlin}` for `{java}`" for java, kotlin in jvm.SUSPENDING.items()) + ".",
        "- A claim, a participant, a run and a partition are guards too: the rows `guard.*` apply to them.",
        "",
        "[Balancer settings](balancer-settings.md) have the same names in every language.",
    ]
    columns = [language for language in LANGUAGES if language != "asyncio"]
    reasons: list[str] = []

    def note(reason: str) -> str:
        if reason not in reasons:
            reasons.append(reason)
        return f"– ({reasons.index(reason) + 1})"

    def cell(spelled: str | Lacks) -> str:
        if isinstance(spelled, Lacks):
            return note(spelled.reason)
        return " ".join(f"`{name}`" for name in spelled.split())

    for group, rows in GROUPS.items():
        lines += ["", f"## {group}", "", table_head(["Operation", *columns])]
        for row in rows:
            cells = [cell(row.spelled[language]) for language in columns]
            of_asyncio, of_python = row.spelled["asyncio"], row.spelled["Python"]
            if of_asyncio != of_python:
                cells[columns.index("Python")] += f"; asyncio: {cell(of_asyncio)}"
            lines.append(table_row([f"**{row.name}**" if "." not in row.name else row.name, *cells]))
    lines += ["", "## Notes", ""]
    lines += [f"{number}. {reason}" for number, reason in enumerate(reasons, 1)]
    lines += ["", "## Language-specific API", "", table_head(["Language", "Name", "Purpose"])]
    for language in LANGUAGES:
        for pattern, reason in BESIDE[language].items():
            lines.append(table_row([language, f"`{pattern}`", reason]))
    lines += ["", "## Error codes", "", "See [error codes](errors.md) for what each one means.", ""]
    lines.append(table_head(["Code", *columns]))
    for _, name, _, _ in _quorate.error_codes():
        lines.append(table_row([f"`{name}`", *(f"`{codes[language][name]}`" for language in columns)]))
    return "\n".join(lines) + "\n"


def table_head(names: list[str]) -> str:
    return table_row(names) + "\n" + table_row(["---"] * len(names))


def table_row(cells: list[str]) -> str:
    return "| " + " | ".join(cells) + " |"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if the page is out of date instead of writing it")
    parser.add_argument(
        "--without", action="append", default=[], choices=LANGUAGES, help="skip a language, and do not write the page"
    )
    arguments = parser.parse_args()
    languages = [language for language in LANGUAGES if language not in arguments.without]
    for language, (needed, target) in NEEDED.items():
        if language in languages and not needed.exists():
            parser.error(f"{needed} is missing: `make {target}` first, or --without {language}")
    wrong: list[str] = []
    codes: dict[str, dict[str, str]] = {}
    for language in languages:
        surface, codes_of = SURFACES[language]
        wrong += differences(language, surface())
        codes[language] = codes_of()
        wrong += code_differences(language, codes[language])
    if "Java" in languages:
        wrong += jvm.missing_forms(jvm.java_names(), jvm.kotlin_names())
    wrong += summary.unproven()
    if not wrong and len(languages) == len(LANGUAGES):
        for path, text in ((PAGE, page(codes)), (summary.README, summary.readme())):
            if not arguments.check:
                path.write_text(text)
            elif not path.exists() or path.read_text() != text:
                wrong.append(f"{path.name} is not up to date: run `make docs` and commit it")
    for line in wrong:
        print(f"parity: {line}", file=sys.stderr)
    if wrong:
        return 1
    options = sum("." in row.name for row in ROWS)
    counts = f"{len(ROWS) - options} operations with {options} options and parts"
    print(f"parity: {counts}, {len(codes['Rust'])} error codes, in {', '.join(languages)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
