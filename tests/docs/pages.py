"""Reads the examples of a Markdown page, with the directives that README.md describes."""

import re
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
#: The languages whose examples are compiled together, by batch.py.
BATCHED = {"java", "kotlin", "go"}
PROGRAMS = {"python", "js", "rust", "c", *BATCHED}
# A list, so that a block labelled `bash` or `javascript` is an error and not silently untested.
DATA = {"", "text", "json", "toml", "yaml", "ini", "nginx", "http", "mermaid", "proto", "cmake"}
DATA |= {"xml", "properties", "groovy"}

FENCE = r"^(?P<fence> *`{3,})(?P<language>[^`\n]*)\n(?P<code>.*?)^(?P=fence)$"
DIRECTIVE = r"^ *<!-- test: *(?P<directive>\S+)(?P<argument>.*?)-->"
HEADING = r"^#+ (?P<heading>[^\n]*)"
TOKENS = re.compile(f"{FENCE}|{DIRECTIVE}|{HEADING}", re.MULTILINE | re.DOTALL)


@dataclass(eq=False)
class Example:
    page: Path
    line: int
    language: str
    code: str
    directive: str = ""
    argument: str = ""
    expected: list[str] = field(default_factory=list)

    @property
    def is_program(self) -> bool:
        return self.language in PROGRAMS and self.directive != "file"

    def missing_from(self, output: str) -> str | None:
        """The first expected line that the output lacks."""
        lines = (" ".join(line.split()) for line in output.splitlines())
        for wanted in self.expected:
            pattern = ".*".join(map(re.escape, " ".join(wanted.split()).split("...")))
            if not any(re.fullmatch(pattern, line) for line in lines):
                return wanted
        return None


def manual(tree: Path = ROOT) -> list[Path]:
    """The pages whose examples run."""
    patterns = ["README.md", "docs/**/*.md", "bindings/*/README.md", "core/*/README.md"]
    return sorted(page for pattern in patterns for page in tree.glob(pattern))


def examples(page: Path) -> list[Example]:
    """The blocks that run or are saved, in the page's order."""
    text = page.read_text()
    found: list[Example] = []
    awaiting_output: list[Example] = []
    directive = argument = ""
    for token in TOKENS.finditer(text):
        line = text.count("\n", 0, token.start()) + 1
        where = f"{page}:{line}"
        if token["fence"] is None:
            assert not directive, f"{where}: no block follows the directive '{directive}'"
            if token["heading"] is not None:
                awaiting_output = []
                continue
            directive, argument = token["directive"], token["argument"].strip()
            if directive in ("skip", "skip-page", "file", "run"):
                assert argument, f"{where}: '{directive}' needs a reason or an argument"
            if directive == "skip-page":
                return []
            if directive == "run":
                found.append(Example(page, line, "sh", argument))
                directive = ""
            continue

        code = textwrap.dedent(token["code"])
        example = Example(page, line, token["language"], code, directive, argument)
        if directive == "output":
            assert awaiting_output, f"{where}: no example precedes this output"
            for earlier in awaiting_output:
                earlier.expected = [each for each in code.splitlines() if each.strip()]
            awaiting_output = []
        elif directive == "file" or (directive == "compile" and example.language in BATCHED):
            found.append(example)
        elif example.language == "sh" and directive in ("", "background", "retry", "fails"):
            found.append(example)
            awaiting_output = [example]
        elif example.is_program and not directive:
            found.append(example)
            awaiting_output = [each for each in awaiting_output if each.is_program] + [example]
        elif directive != "skip":
            assert not directive, f"{where}: '{directive}' is not a directive for this block"
            assert example.language in DATA, f"{where}: unknown language '{example.language}'"
        directive = argument = ""
    assert not directive, f"{page}: no block follows the directive '{directive}'"
    return found
