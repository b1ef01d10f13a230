"""Scheduled backups to SeaweedFS's S3 API, and a restore from there."""

import json
import os
import re

import pytest
from archives import ARCHIVING, archived, put, ranges, rejected, restore
from servers import TOOLS, run, until

KEY, SECRET = "backup", "s3cret/with+signs"
FLAGS = ["--backup-interval", "2s", "--backup-keep", 2, "--traffic-interval", "200ms"]


@pytest.fixture(scope="module")
def endpoint(module_servers):
    """The URL of an S3 server that has the bucket `ops`."""
    identity = {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
    users, data = (module_servers.directory / name for name in ("users.json", "data"))
    users.write_text(json.dumps({"identities": [identity]}))
    data.mkdir()
    parts = ["master", "volume", "filer", "s3"]
    ports = {f"{part}.port{kind}": module_servers.address().split(":")[1] for part in parts for kind in ("", ".grpc")}
    flags = [f"-{name}={port}" for name, port in ports.items()]
    flags += ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.port.iceberg=0", "-master.telemetry=false"]
    flags += [f"-dir={data}", f"-s3.config={users}", "-master.volumeSizeLimitMB=100", "-volume.max=30"]
    weed = module_servers.spawn("weed", TOOLS / "seaweedfs/bin/weed", "server", "-s3", *flags)
    url = f"http://127.0.0.1:{ports['s3.port']}"
    weed.until("it has made a bucket", lambda: curl(f"{url}/ops", "-X", "PUT", check=False).returncode == 0)
    return url


def curl(url, *flags, **options):
    signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY}:{SECRET}"]
    unsigned_body = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    return run("curl", "-fsS", "--noproxy", "*", *signing, *unsigned_body, *flags, url, **options)


def variables(endpoint, secret=SECRET):
    return {"AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": secret}


def test_a_backup_of_several_parts_is_stored_and_restores(servers, endpoint):
    def stored():
        return sorted(re.findall("<Key>(prod/east/[^/<]*)</Key>", curl(f"{endpoint}/ops").stdout))

    server = servers.start("serve")
    for number in range(20):
        server.quorate("put", f"large/{number}", "-", stdin=str(number % 10) * 1_000_000)
    server.stop()
    server = servers.start(
        "serve",
        "--backup-to",
        "s3://ops/prod/east/",
        *FLAGS,
        data=server.data,
        peer=server.peer,
        env=variables(endpoint),
    )
    until("the first backup is deleted", lambda: len(keys := stored()) == 2 and "-00000001-" not in keys[0])
    server.stop()
    restored = servers.member("serve")
    reached = restore(f"s3://ops/{stored()[-1]}", restored.data, env=os.environ | variables(endpoint))
    assert reached["bytes"] > 16 << 20
    assert "9" * 1_000_000 in restored.start().wait().quorate("get", "large/19").stdout


def test_a_mistaken_delete_is_undone_from_the_log_archive(servers, endpoint, tmp_path):
    location, env = "s3://ops/undo", os.environ | variables(endpoint)
    members = servers.cluster("serve", 3, "--backup-to", location, *ARCHIVING, env=variables(endpoint))
    for member in members:
        revision = put(member, f"app/{member.name}")
        [only] = archived(location, revision, env=env)
        member.quorate("member", "lead", member.name)
    members[0].quorate("del", "app/", "--prefix")
    archived(location, revision + 1, env=env)
    assert [one["backups"] for one in ranges(location, env=env)] == [1]

    by_time = restore(location, tmp_path / "by-time", "--to-time", only["last_at_ms"] / 1000, env=env)
    restored = servers.member("serve")
    assert restore(location, restored.data, "--to-revision", revision, env=env)["hash"] == by_time["hash"]
    assert len(json.loads(restored.start().wait().quorate("get", "app/", "--prefix", "--output=json").stdout)) == 3

    last = re.findall(rf"<Key>(undo/[^<]*-r{revision + 1}-[^<]*log)</Key>", curl(f"{endpoint}/ops").stdout)[0]
    curl(f"{endpoint}/ops/{last}", "-X", "PUT", "--data", "damaged")
    assert "checksum mismatch" in rejected(location, tmp_path / "damaged", env=env)[1]
    message = rejected(location, tmp_path / "denied", env=env | variables(endpoint, "hunter2"))[1]
    assert "SignatureDoesNotMatch" in message and not re.search("hunter2|X-Amz-Signature", message)


def test_a_wrong_key_raises_an_alert_that_shows_no_secret(servers, endpoint):
    server = servers.start("serve", "--backup-to", "s3://ops", *FLAGS, env=variables(endpoint, "hunter2"))
    alerts = until("the alert fires", lambda: "BackupFailed" in (text := server.http("/v1/alerts")[1]) and text)
    assert "SignatureDoesNotMatch" in alerts
    assert not re.search("hunter2|X-Amz-Signature", alerts + server.output())
