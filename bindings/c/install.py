#!/usr/bin/env python3
"""Installs the library that cargo has compiled, in either profile: finds it and runs install.sh."""

import argparse
import json
import os
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--prefix", default="/usr/local")
    parser.add_argument("--libdir", help="library directory under the prefix (default: lib)", default="lib")
    parser.add_argument("--destdir", help="staging directory prepended to every path", default="")
    parser.add_argument("--profile", choices=["release", "debug"], default="release")
    options = parser.parse_args()

    metadata = subprocess.check_output(["cargo", "metadata", "--format-version=1", "--no-deps", "--offline"], cwd=HERE)
    library = Path(json.loads(metadata)["target_directory"], options.profile, "libquorate_c")
    os.environ.update(PREFIX=options.prefix, LIBDIR=options.libdir, DESTDIR=options.destdir)
    os.execvp("sh", ["sh", str(HERE / "install.sh"), str(library)])


if __name__ == "__main__":
    main()
