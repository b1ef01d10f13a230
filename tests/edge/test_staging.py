"""A staging copy shares no credential with its original, and reaches nothing outside."""

import base64
import json
import re

from edge_support import FLAGS, PASSWORD, as_root, enable_auth, expect, token
from regions_support import link, region
from servers import QUORATE, run
from test_handover import listing, restored, tokens
from test_secure import Cluster, failure, tls


def create_ca(directory):
    directory.mkdir()
    run(QUORATE, "cert", "create-ca", cwd=directory)
    return "--ca-cert-file", directory / "ca.pem", "--ca-key-file", directory / "ca-key.pem"


def restore(snapshot, member, members, *flags, **options):
    initial = ",".join(f"{one.name}={one.peer}" for one in members)
    place = "--data-dir", member.data, "--name", member.name, "--initial-cluster", initial
    return run(QUORATE, "snapshot", "restore", snapshot, "--staging", *place, *flags, **options)


def test_a_copy_of_a_secure_cluster(servers, tmp_path):
    ca, snapshot = create_ca(tmp_path / "ca"), tmp_path / "saved.db"
    original, (home,) = Cluster(servers, *ca), region(servers, "us")
    link_token = link(home, "export", "eu", "shop").stdout.strip()
    for command in "put k v", "link region eu", "link export us shop", "token create --role edge":
        original.run(command)
    original.run("link import - --no-wait", stdin=link_token)
    dead = servers.address()
    original.run(f"persistent add db {dead} --probe tcp")
    original.run(f"snapshot save {snapshot}")

    outside = (
        "--backup-to",
        tmp_path / "backups",
        "--alert-webhook",
        f"http://{dead}",
        "--eureka-peers",
        f"http://{dead}",
    )
    copy = restored(servers, snapshot, "--staging", serve=outside)
    assert all(what in copy.notes for what in ("import from the region us", "export to", "join token", "probes"))
    links = listing(copy, "link")
    assert copy.run("get k") == "v" and not (links["imports"] or links["exports"] or tokens(copy))
    expect(copy.first, "db", dead)
    assert json.loads(copy.first.http("/v1/services/db")[1])["instances"][0]["status"] == "up"
    assert re.findall(r"--staging-allow ([\w-]+)", copy.first.output()) == ["backups", "alerts", "eureka-peers"]
    assert not (tmp_path / "backups").exists()
    for server, client in (original, copy), (copy, original), (copy, copy):
        context = tls(server.root, identity=False)
        context.load_cert_chain(client.root)
        assert (server.first.http("/v1/me", context=context)[0] == 200) == (server is client)

    copy.first.stop()
    ca_key = base64.b64decode("".join(ca[3].read_text().splitlines()[1:-1]))
    link_secret = base64.urlsafe_b64decode(link_token.removeprefix("quorate-link-") + "==")[10:42]
    files = b"".join(path.read_bytes() for path in copy.first.data.rglob("*") if path.is_file())
    assert all(secret in snapshot.read_bytes() and secret not in files for secret in (ca_key, link_secret))
    copy.first.command += ["--staging-allow", "backups", "--backup-unencrypted"]
    copy.first.start().until("it has a backup", lambda: list(tmp_path.glob("backups/*.db")))
    copy.first.stop()
    copy.first.command += ca
    assert "has the original's CA" in failure(copy.first.start())[1]

    members = [servers.member("serve", *FLAGS, scheme="https") for _ in range(2)]
    for flags in (), ca:
        refused = restore(snapshot, members[0], members, *flags, check=False)
        assert refused.returncode == 2 and "create-ca" in refused.stderr
    new_ca = create_ca(tmp_path / "new")
    for member in members:
        restore(snapshot, member, members, *new_ca)
    for member in members:
        member.start()
    for member in members:
        member.wait(quorum=False).wait(tls(members[0].data / "root.pem"))


def test_a_copy_with_passwords_has_only_roots_new_one(servers, tmp_path):
    original, snapshot = servers.start("serve", *FLAGS), tmp_path / "saved.db"
    enable_auth(original, tmp_path)
    as_root(original, f"snapshot save {snapshot}")
    members = [servers.member("serve", *FLAGS) for _ in range(2)]
    assert "--root-password-file" in restore(snapshot, members[0], members, check=False).stderr
    (tmp_path / "new").write_text("new\n")
    for member in members:
        restore(snapshot, member, members, "--root-password-file", tmp_path / "new")
    first, second = [member.wait() for member in [member.start() for member in members]]

    def login(user, password):
        return json.loads(first.http("/v1/login", json.dumps({"user": user, "password": password}))[1]).get("token")

    def accepts(server, given):
        return server.http("/v1/me", headers={"Authorization": given})[0] == 200

    assert not login("root", PASSWORD) and not login("edge", PASSWORD)
    new = login("root", "new")
    assert accepts(second, new) and not accepts(original, new) and not accepts(second, token(original, "root"))
