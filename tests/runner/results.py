"""Keeps the result of a part that has passed, under a digest of all that it depends on."""

import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from fnmatch import translate
from pathlib import Path
from typing import Any

from manifest import Manifest, Part

DIRECTORY = Path("target/parts")
#: Libraries and the server read these. Any other variable counts if a test among the part's inputs names it.
SETTINGS = re.compile(r"(PROPTEST_|PYTEST_|SERVER_|QUORATE|RUSTFLAGS|PROFILE).*")
#: These differ between shells or between make targets, and decide no result.
AMBIENT = re.compile(r"HOME|PATH|PWD|TERM|MAKEFLAGS|PARTS|RESUME|SUBJECT|JOBS|FRESH_SEED|QUORATE_CONSOLE")
#: For each file of the checkout: its digest, the variables that it may read, and the time of its last change.
Files = dict[str, tuple[str, set[str], int]]


def output(command: str) -> str:
    return subprocess.run(command, shell=True, capture_output=True, text=True, errors="surrogateescape").stdout


@functools.cache
def toolchains() -> list[object]:
    programs = filter(None, map(shutil.which, ["cc", "go", "javac", "node"]))
    return [sys.version, output("rustc -V"), [(os.path.realpath(path), os.path.getmtime(path)) for path in programs]]


@functools.cache
def summarize(path: str, changed: int) -> tuple[str, set[str], int]:
    content = Path(path).read_bytes()
    names = re.findall(rb"\b[A-Z][A-Z0-9_]{2,}\b", content) if "test" in path else []
    return f"{hashlib.sha256(content).hexdigest()} {os.access(path, os.X_OK)}", set(map(bytes.decode, names)), changed


def read_checkout() -> Files:
    """Empty outside a repository, where no result is kept."""
    paths = filter(os.path.isfile, output("git ls-files -z --cached --others --exclude-standard").split("\0"))
    return {path: summarize(path, os.stat(path).st_ctime_ns) for path in paths}


def matching(files: Files, patterns: list[str]) -> set[str]:
    """A pattern names files or directories, and `*` also matches a slash. With `!`, it leaves files out."""

    def matches(words: list[str]) -> set[str]:
        expressions = [translate(word + below) for word in words for below in ("", "/*")]
        return set(filter(re.compile("|".join(expressions)).match, files)) if words else set()

    return matches(patterns) - matches([word[1:] for word in patterns if word.startswith("!")])


def inputs(manifest: Manifest, part: Part, files: Files) -> set[str]:
    """The part's own inputs, those of its builds, the paths in its command, and the helpers beside a named test."""
    named = re.findall(r"(?<![\w/])(?:tests|bindings)/[\w./-]+", part.run)
    beside = [os.path.dirname(path) for path in named if "/test_" in path]
    groups = [part.inputs.split(), named, [*beside, "!*/test_*.py"]]
    groups += [[word for word in manifest.words(build) if word not in manifest.builds] for build in part.needs.split()]
    return set().union(*(matching(files, group) for group in groups))


def digest(manifest: Manifest, part: Part, files: Files, observed: list[str]) -> str:
    paths = sorted(inputs(manifest, part, files) | matching(files, observed))
    names = set().union(*(files[path][1] for path in paths))
    names = {name for name in os.environ if (name in names or SETTINGS.fullmatch(name)) and not AMBIENT.fullmatch(name)}
    variables = {name: os.environ[name] for name in names}
    # A variable such as QUORATE_BINARY names a program from elsewhere.
    versions = {name: os.path.getmtime(value) for name, value in variables.items() if os.path.isfile(value)}
    facts = [part.run, part.needs, toolchains(), variables, versions, [(path, files[path][0]) for path in paths]]
    return hashlib.sha256(json.dumps(facts, sort_keys=True).encode()).hexdigest()


def kept(manifest: Manifest, part: Part, files: Files) -> dict[str, Any] | None:
    try:
        record = json.loads((DIRECTORY / f"{part.name}.json").read_text())
    except (OSError, ValueError):
        return None
    return record["result"] if files and record["digest"] == digest(manifest, part, files, record["observed"]) else None


def keep(manifest: Manifest, part: Part, files: Files, observed: list[str], result: dict[str, Any]) -> None:
    """`files` is the checkout before the builds. If an input was written since, nobody knows what was tested."""
    before, after = (
        {path: some[path] for path in inputs(manifest, part, some) | matching(some, observed)}
        for some in (files, read_checkout())
    )
    if before == after:
        record = {"digest": digest(manifest, part, files, observed), "observed": observed, "result": result}
        (DIRECTORY / f"{part.name}.json").write_text(json.dumps(record))
