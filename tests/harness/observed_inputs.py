"""Tells tests/runner which files of the checkout a run of pytest has used, such as a guide with examples."""

import atexit
import glob
import os
import re
import sys

from servers import ROOT


def pytest_configure():
    """Lists in the file OBSERVED_INPUTS the files that this process opens, imports or names in a command."""
    seen = set()

    def note(event, arguments):
        # shutil.rmtree opens each directory by its bare name, which may also be one of the checkout's.
        if event == "open" and not isinstance(arguments[0], int) and os.path.isdir(arguments[0]):
            return
        if event in ("open", "subprocess.Popen"):
            paths = arguments[1] if event != "open" and isinstance(arguments[1], list) else arguments[:1]
            seen.update(os.fsdecode(path) for path in paths if isinstance(path, (str, bytes, os.PathLike)))

    def write():
        modules = {
            vars(module).get("__file__") or "" for module in list(sys.modules.values()) if hasattr(module, "__dict__")
        }
        paths = {os.path.relpath(path, ROOT) for path in modules | set(seen) if path and os.path.exists(path)}
        with open(destination, "a") as file:
            file.writelines(
                f"{glob.escape(path)}\n" for path in paths if not re.match(r"\.\.?(/|$)|\.venv/|target/", path)
            )

    if destination := os.environ.pop("OBSERVED_INPUTS", None):
        sys.addaudithook(note)
        atexit.register(write)
