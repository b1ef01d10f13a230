"""A standby's directory and snapshot open as a standby, with the mirror's position.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_standby_data.py standby/NAME.tar.xz
"""

import json
import subprocess
from pathlib import Path

import observe
import pytest
import write
from observe import cli, etcdctl, serving

ARCHIVES = sorted(Path(__file__).parent.glob("standby/*.tar.xz"))


def describe(address):
    status = observe.without("lag_seconds", observe.without("cluster", cli(address, "standby", "status")))
    return {"contents": observe.contents(address), "status": status}


@pytest.mark.parametrize("directory", ["standby", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_standby_stays_one_until_it_is_promoted(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    expected = json.loads(Path("expected.json").read_text())
    observe.run(observe.QUORATE, "snapshot", "restore", "standby.db", "--data-dir", "restored")
    with serving(directory) as address:
        assert describe(address) == expected
        with pytest.raises(subprocess.CalledProcessError):
            etcdctl(address, "put", "new", "rejected")
        revision = expected["status"]["revision"]
        cli(address, "standby", "promote", "--at-revision", str(revision))
        assert etcdctl(address, "put", "new", "accepted")["header"]["revision"] == revision + 1
        observe.assert_takes_writes(address)


def write_standby():
    # The small request limit puts batches in parts into the log.
    with serving("source") as source, serving("standby", "--max-request-size", "16KiB") as standby:
        mirror = [observe.QUORATE, "mirror", "--from", source, "--to", standby, "--once"]
        write.fill(source)
        observe.run(*mirror)
        # The store has the state so far, and only the log has the rest.
        cli(standby, "defrag")
        cli(standby, "standby", "promote", "--at-revision", str(cli(standby, "standby", "status")["revision"]))
        cli(standby, "standby", "demote")
        write.fill_more(source)
        etcdctl(source, "put", "large", "9876543210" * 2000)
        observe.run(*mirror)
        cli(standby, "snapshot", "save", "standby.db")
        return describe(standby)


if __name__ == "__main__":
    with observe.writing_fixture("standby", "standby.db", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_standby()))
