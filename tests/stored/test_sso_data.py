"""Groups, people and users of service accounts open unchanged, from a directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_sso_data.py sso/NAME.tar.xz
"""

from pathlib import Path

import observe
import pytest
from issuer import ROOT_PASSWORD, Issuer, as_root, call, set_up, sign_in
from servers import temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("sso/*.tar.xz"))


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_external_users_open(archive, directory, tmp_path, monkeypatch, servers):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    issuer = Issuer(servers)
    server = servers.member("serve", *issuer.flags, data=tmp_path / directory).start().wait()
    token = call(server, "/v1/login", {"user": "root", "password": ROOT_PASSWORD})[1]["token"]
    users = call(server, "/v1/users", token=token)[1]["users"]
    assert {user["name"]: (user["roles"], user.get("external")) for user in users} == {
        "root": (["root"], None),
        "shop": (["service/shop"], {"kind": "service_account", "account": "prod/shop"}),
        "sso-group:dev": (["dev"], {"kind": "group"}),
        "sso:ann@example.com": (["dev"], {"kind": "person", "groups": ["dev"]}),
    }
    assert call(server, "/v1/login", {"user": "shop", "password": issuer.account_token()})[0] == 200
    # This issuer has another URL, so its person of the same name is somebody else.
    assert "is not this person's" in sign_in(server)[1]["message"]
    with observe.logged_in("root", ROOT_PASSWORD):
        observe.assert_takes_writes(server.client)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db"), temporary_servers() as owner:
        flags = "--bcrypt-cost", "4", *Issuer(owner).flags
        member = set_up(owner.member("serve", *flags, data=Path("data").absolute()).start().wait())
        assert sign_in(member)[0] == 200
        as_root(member, "snapshot", "save", "backup.db")
