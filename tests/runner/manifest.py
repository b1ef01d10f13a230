"""Reads tests/parts.ini, whose header describes the format."""

import configparser
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace

TIERS = ("test", "ci", "verify", "search", "request", "named")
#: The sections that list builds, in the order in which they are made.
STAGES = ("first builds", "cargo builds", "other builds")
#: The share of the runner's slots that a part takes.
SLOTS = {"waits": 1, "computes": 2, "saturates": 4}
HEADER = re.compile(rf"([^{{]+)(?:{{(.+)}})?: ({'|'.join(TIERS)}), ({'|'.join(SLOTS)}), (.+)")
SEPARATOR = "\x1e"


@dataclass
class Part:
    name: str
    tier: str
    slots: int
    subjects: list[str]
    run: str
    needs: str = ""
    inputs: str = ""
    select: str = ""
    timeout: str = "900"
    maven: str = ""
    slow: str = ""


def variants(part: Part) -> Iterator[Part]:
    """A pytest suite with slow files is three parts: whole, without them for CI, and only them for `make verify`."""
    if not (files := [f"test_{name}.py" for name in part.slow.split()]):
        yield part
        return
    suite, ignored = part.name.removeprefix("test-"), " ".join(f"'--ignore-glob=*/{name}'" for name in files)
    yield replace(part, tier="named")
    yield replace(part, name=f"quick-{suite}", run=f"{part.run} {ignored}")
    yield replace(part, name=f"suite-{suite}", tier="verify", run=f"{part.run} -o 'python_files={' '.join(files)}'")


class Manifest:
    def __init__(self) -> None:
        file = configparser.ConfigParser(interpolation=None, delimiters=["="])
        file.optionxform = str  # type: ignore[method-assign, assignment]
        file.read("tests/parts.ini", encoding="utf-8")
        self.variables = "".join(f"{name} ?= {' '.join(text.split())}\n" for name, text in file["variables"].items())
        rows = [(target, stage, words) for stage in STAGES for target, words in file[stage].items()]
        texts = iter(self.expand([text for row in rows for text in row]))
        #: For each make target, its stage, and the builds and inputs that it depends on.
        self.builds = {target: (stage, words.split()) for target, stage, words in zip(texts, texts, texts, strict=True)}
        self.parts: list[Part] = []
        for header in (header for header in file.sections() if header not in ("variables", *STAGES)):
            if not (found := HEADER.fullmatch(header)):
                raise SystemExit(f"tests/parts.ini: [{header}] is not [NAME: TIER, LOAD, SUBJECTS]")
            name, stems, tier, load, subjects = found.groups("")
            for stem in (self.expand([stems])[0] if "$" in stems else stems).split() or [""]:
                fields = {key: text.replace("$*", stem) for key, text in file[header].items()}
                words = subjects.replace("$*", stem).split()
                self.parts += variants(Part(name + stem, tier, SLOTS[load], words, **fields))
        if len({part.name for part in self.parts}) < len(self.parts):
            raise SystemExit("tests/parts.ini: two parts have the same name")

    def expand(self, texts: list[str]) -> list[str]:
        """Has make replace the variables and functions in each text, with the user's settings."""
        script = "".join(f"define text\n{text}\nendef\n$(info $(text){SEPARATOR})\n" for text in texts)
        make = ["make", "-s", "-f", "Makefile", "-f", "-", "expanded"]
        done = subprocess.run(make, input=f"{self.variables}{script}expanded: ;", stdout=subprocess.PIPE, text=True)
        if done.returncode:
            raise SystemExit(done.returncode)
        return [text.strip() for text in done.stdout.split(SEPARATOR)[:-1]]

    def expanded(self, parts: list[Part]) -> list[Part]:
        fields = "run", "needs", "inputs", "select", "timeout"
        texts = iter(self.expand([getattr(part, field) for part in parts for field in fields]))
        return [Part(**vars(part) | {field: next(texts) for field in fields}) for part in parts]

    def closure(self, targets: list[str]) -> list[str]:
        """The targets with the builds that they depend on, each after its own."""
        found: list[str] = []
        for target in targets:
            found += [*self.closure([word for word in self.words(target) if word in self.builds]), target]
        return list(dict.fromkeys(found))

    def words(self, target: str) -> list[str]:
        """A target that the manifest does not list is another project's program."""
        return self.builds.get(target, self.builds["peer"])[1]

    def stage(self, target: str) -> int:
        return STAGES.index(self.builds.get(target, self.builds["peer"])[0])
