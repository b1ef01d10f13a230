"""A stored region and its links open unchanged, from a directory and from a snapshot.

To write a release's fixture, as root, because the home listens on port 1 meanwhile:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_link_data.py links/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from observe import cli, serving
from servers import temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("links/*.tar.xz"))
#: A loopback port on which nothing listens.
NOWHERE = "127.0.0.1:1"


def describe(address):
    links = cli(address, "link", "list")
    imports = [[one["region"], one["keep_ms"], one["addresses"], *one["learned_addresses"]] for one in links["imports"]]
    return [links["region"], links["drain_target_percent"], imports, links["exports"]]


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_links_open(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    with serving(directory) as address:
        expected = json.loads(Path("expected.json").read_text())
        assert describe(address) == expected
        # The text of a token is a format too.
        cli(address, "link", "import", "token", "--no-wait")
        assert describe(address) == expected
        observe.assert_takes_writes(address)


def write_links():
    with temporary_servers() as servers, serving("data") as address:
        home = servers.member("serve")
        home.command[home.command.index(home.client)], home.url = NOWHERE, f"http://{NOWHERE}"
        home.start().wait().quorate("link", "region", "eu")
        Path("token").write_text(cli(NOWHERE, "link", "export", "us", "*/*")["token"])
        cli(address, "link", "region", "us")
        cli(address, "link", "import", "token", "--keep", "1h", "--no-wait")
        until("the home is stored", lambda: cli(address, "link", "list")["imports"][0]["learned_addresses"])
        cli(address, "link", "export", "eu", "shop/*", "cart")
        cli(address, "link", "drain", "--percent", "30")
        cli(address, "snapshot", "save", "backup.db")
        return describe(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "token", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_links()))
