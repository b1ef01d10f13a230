"""The versions of Celery and APScheduler that the SDK accepts."""

import os
import re
import sys
from pathlib import Path

import pytest
from servers import ROOT, run


@pytest.fixture(scope="session", params=["oldest", "newest"])
def python_path(request, tmp_path_factory):
    """A program's PYTHONPATH. The extras' lower bounds are the oldest; tests/constraints.txt has the newest."""
    paths = [Path(__file__).parent, *filter(None, [os.environ.get("PYTHONPATH")])]
    if request.param == "oldest":
        project = (ROOT / "bindings/python/pyproject.toml").read_text()
        pins = [name + "==" + re.search(rf'"{name}>=([\d.]+)', project)[1] for name in ("celery", "apscheduler")]
        paths.insert(0, tmp_path_factory.mktemp("oldest"))
        # APScheduler 3.10.0 imports pkg_resources.
        run(sys.executable, "-m", "pip", "install", "--target", paths[0], *pins, "setuptools<80", timeout=500)
    return os.pathsep.join(map(str, paths))
