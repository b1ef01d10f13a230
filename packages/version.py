"""Copies the version in Cargo.toml to the files that need it as a literal: python3 -m packages.version [--check]."""

import argparse
import re

from .assemble.build import REPOSITORY, workspace_version

MANUAL = ["README.md", "docs/**/*.md", "bindings/*/README.md"]
HEADER = ["bindings/c/include/quorate.h"]
NUMBER = r"\d+\.\d+\.\d+"
#: Files, and an expression for the text that precedes the version in them.
COPIES = [
    (["Cargo.toml"], r'^quorate-.*version = "='),
    (["package.json", "bindings/node/package*.json"], r'"name": "quorate",\s+"version": "'),
    (["bindings/python/pyproject.toml"], "quorate-server=="),
    (["bindings/jvm/pom.xml", "bindings/jvm/*/pom.xml", "tests/docs/pom.xml"], r"quorate-parent</\w+>\s*<version>"),
    (["bindings/go/*/go.mod", "tests/**/go.mod"], r"quorate\.io/quorate v"),
    (HEADER, '^#define QUORATE_VERSION "'),
    (["deploy/helm/quorate/Chart.yaml"], '^(?:version: |appVersion: ")'),
    (["deploy/container/compose.yaml"], "image: quorate:"),
    (MANUAL, r"quorate[a-z-]*(?:[-_:]|@v|</artifactId>\s*<version>)"),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a copy differs")
    check = parser.parse_args().check

    version = workspace_version()
    if not re.fullmatch(NUMBER, version):
        raise SystemExit(f"Cargo.toml: the version {version} is not MAJOR.MINOR.PATCH")
    rules = [(globs, f"({before}){NUMBER}", version) for globs, before in COPIES]
    for name, part in zip(["MAJOR", "MINOR", "PATCH"], version.split("."), strict=True):
        rules.append((HEADER, rf"(^#define QUORATE_VERSION_{name} )\d+", part))

    stale = set()
    for globs, pattern, value in rules:
        found = 0
        for path in (path for glob in globs for path in REPOSITORY.glob(glob)):
            old = path.read_text(encoding="utf-8")
            new, count = re.subn(pattern, rf"\g<1>{value}", old, flags=re.MULTILINE)
            found += count
            if new != old:
                stale.add(str(path.relative_to(REPOSITORY)))
                if not check:
                    path.write_text(new, encoding="utf-8")
        if not found:
            raise SystemExit(f"no version found in {', '.join(globs)}; update COPIES in packages/version.py")
    if check and stale:
        raise SystemExit(f"not at version {version}: {', '.join(sorted(stale))}; run 'python3 -m packages.version'")


if __name__ == "__main__":
    main()
