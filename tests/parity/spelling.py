"""The notation that the lists of operations share."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Lacks:
    """The reason why a language has no name for an operation."""

    reason: str
    #: The feature that programs must do without, for the README. Empty if the language offers it in another form.
    gap: str = ""


def each(prefixes: str, suffix: str) -> str:
    return " ".join(prefix + suffix for prefix in prefixes.split())


def camel(name: str) -> str:
    first, *rest = name.split("_")
    return first + "".join(map(str.capitalize, rest))
