"""The HTTP adapters work with copies of the libraries in which the undocumented names differ."""

import importlib
import os
import re
import subprocess
import sys
from pathlib import Path

RENAMED = {
    "httpx": r"_transport|_mounts|_transport_for_url|_content|_multipart|_stream|_uri_reference",
    "aiohttp": r"_timer|_request_info|_available_connections|_reading_paused|_wait|_buffer"
    r"|ceil_timeout|update_expect_continue|add_callback|response",
    "urllib3": r"_fp",
}


def test_calls_work_with_unknown_versions(tmp_path):
    for library, names in RENAMED.items():
        pattern, installed = re.compile(rf"\b({names})\b"), Path(importlib.import_module(library).__file__).parent
        for source in installed.rglob("*.py"):
            copy = tmp_path / pattern.sub(r"\1_2", str(source.relative_to(installed.parent)))
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(pattern.sub(r"\1_2", source.read_text("utf-8")), "utf-8")
    calls = Path(__file__).with_name("http_fallback_calls.py")
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", f"--basetemp={tmp_path / 'run'}", calls]
    subprocess.run(command, env={**os.environ, "PYTHONPATH": os.pathsep.join([str(tmp_path), *sys.path])}, check=True)
