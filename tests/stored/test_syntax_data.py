"""Stored `.env` documents, and YAML that parsers read differently, keep their values.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_syntax_data.py syntaxes/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from servers import fetch

ARCHIVES = sorted(Path(__file__).parent.glob("syntaxes/*.tar.xz"))
CONTENTS = {".env": "export A='b c' # d\nE=\"f\\n\"\n", "a.yaml": 'hosts: [\n  "a",\n  "b"\n]\nc: Null\nd: |\n  e'}


def values(address, names):
    urls = {name: f"http://{address}/v1/configs/{name}/content?values=true" for name in names}
    return {name: json.loads(fetch(url)[1])["values"] for name, url in urls.items()}


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_syntaxes_open(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    with observe.serving("data") as address:
        expected = json.loads(Path("expected.json").read_text())
        assert values(address, expected) == expected
        observe.assert_takes_writes(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "expected.json"), observe.serving("data") as member:
        for name, content in CONTENTS.items():
            observe.run(observe.QUORATE, "config", "publish", "-", "--name", name, "--endpoints", member, stdin=content)
        Path("expected.json").write_text(json.dumps(values(member, CONTENTS)))
