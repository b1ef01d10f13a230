"""The changes that the examples of the last release's manual need on this build. A new release empties the list."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Step:
    page: str
    #: `old` is replaced with `new` in the page's examples, and in the lines of their output.
    old: str
    new: str
    #: Words of the upgrade step in the newest section of CHANGELOG.md.
    words: str

    def __str__(self) -> str:
        return f"{self.page}:{self.old.strip()}"


STEPS = [
    Step("docs/guides/consul-clients.md", " --protocol-rules exact", "", "Remove `--protocol-rules`"),
]
