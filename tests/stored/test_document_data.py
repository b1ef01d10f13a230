"""Stored configuration documents open unchanged, from a directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_document_data.py documents/NAME.tar.xz
"""

import json
import os
import tempfile
from pathlib import Path

import observe
import pytest
from observe import cli, serving
from servers import fetch, run

ARCHIVES = sorted(Path(__file__).parent.glob("documents/*.tar.xz"))


def read(address, query=""):
    return json.loads(fetch(f"http://{address}/v1/configs/app.yaml/content?{query}")[1])


def describe(address):
    """With what a chosen listener gets, and any other reader."""
    commands = ["list"], ["versions", "app.yaml"], ["get", "app.yaml", "--version", "2"]
    return [*(cli(address, "config", *command) for command in commands), read(address, "listener=a"), read(address)]


def comparable(text):
    """Without a version's `base`, which releases before 0.6.0 do not show."""
    return json.loads(text, object_hook=lambda fields: {name: fields[name] for name in fields.keys() - {"base"}})


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_documents_open(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("QUORATE_SECRETS_KEY_FILE", str(tmp_path / "key"))
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    with serving(directory) as address:
        assert comparable(json.dumps(describe(address))) == comparable(Path("expected.json").read_text())
        observe.assert_takes_writes(address)


def test_a_stored_push_ends_whole_and_an_edit_stays_marked(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(Path(__file__).parent / "documents/cluster-version-7.tar.xz")
    with serving("data") as address:
        cli(address, "config", "promote", "git/read.txt", "--full")
        listed = cli(address, "config", "list", "-n", "git")
        versions = {one["name"]: one["current"] and one["current"]["version"] for one in listed}
        assert versions == {"edited.txt": 2, "pruned.txt": None, "read.txt": 2, "unread.txt": 2}
        assert "edited.txt: edited elsewhere" in push(address, "--dry-run", edited="1").stderr


def push(address, *flags, **files):
    directory = Path(tempfile.mkdtemp(dir="."))
    for name, content in files.items():
        (directory / f"{name}.txt").write_text(content)
    return run(observe.QUORATE, "config", "push", directory, "-n", "git", "--by", "ci", "--endpoints", address, *flags)


def write_documents():
    Path("key").write_text("ab" * 32)
    Path("schema").write_text("required: [n]")
    os.environ["QUORATE_SECRETS_KEY_FILE"] = str(Path("key").resolve())
    with serving("data") as address:

        def publish(name, content, *flags):
            run(
                observe.QUORATE, "config", "publish", "-", "--name", name, "--endpoints", address, *flags, stdin=content
            )

        publish(
            "base.yaml", "shared: true\n---\nspring.profiles: prod\nshared: false", "--by", "ann", "--why", "for all"
        )
        publish("app.yaml", "n: 1\np: ${secret:p}", "--inherit", "base.yaml", "--secret", "p=schema", "--by", "ann")
        read(address, "listener=a")
        publish("app.yaml", "n: 2\np: ${secret:p}", "--schema", "schema", "--address", "a", "--paused", "--by", "ann")
        publish("app.yaml", "n: 3", "--draft", "--by", "ann")
        cli(address, "config", "approve", "app.yaml", "3", "--by", "bob")
        cli(address, "config", "require-approval", "app.yaml", "--by", "bob")
        push(address, read="1", unread="1", edited="1", pruned="1")
        fetch(f"http://{address}/v1/configs/read.txt/content?namespace=git&listener=a")
        push(address, "--paused", "--prune", read="2", unread="2", edited="1")
        publish("git/edited.txt", "2", "--by", "ann")
        cli(address, "snapshot", "save", "backup.db")
        return describe(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "key", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_documents()))
