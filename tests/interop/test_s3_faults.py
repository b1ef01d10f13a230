"""Backups and restores through tinyproxy to MinIO with Object Lock, while requests fail and credentials expire.

A gateway in front of MinIO ends TLS, injects the faults from SEED, and lets MinIO's temporary credentials expire after
two seconds. It listens on 127.0.0.2, and its URL has the host 0.0.0.0. Linux connects that to the caller's own address,
so only the proxy, which is bound to 127.0.0.2, reaches it.
"""

import contextlib
import http.client
import json
import os
import random
import re
import threading
import time
from collections import Counter
from dataclasses import replace

import pytest
from archives import ARCHIVING, archived, put, ranges, rejected, restore
from bucket import Reply, Roles, error, serve, tls
from gateway import b64, call
from servers import QUORATE, TIMEOUT, TOOLS, fetch, run, until

SEED = int(os.environ.get("SEED") or random.randrange(1 << 30))
USER, PASSWORD = "administrator", "s3cret/with+signs"
AGE = TOOLS / "minio/bin/age"


def curl(service, *arguments):
    signing = ["--aws-sigv4", f"aws:amz:us-east-1:{service}", "--user", f"{USER}:{PASSWORD}"]
    signing += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"] * (service == "s3")
    return run("curl", "-sS", "--fail-with-body", "--noproxy", "*", *signing, *arguments).stdout


@pytest.fixture(scope="module")
def minio(module_servers):
    """Its address. The bucket `ops` locks each file for a day."""
    address = module_servers.address()
    env = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    flags = ["--address", address, "--certs-dir", "certs", "data"]
    program = module_servers.spawn("minio", TOOLS / "minio/bin/minio", "server", *flags, env=env)
    program.until("it is ready", lambda: fetch(f"http://{address}/minio/health/cluster")[0] == 200)
    curl("s3", "-X", "PUT", "-H", "x-amz-bucket-object-lock-enabled: true", f"http://{address}/ops")
    rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    lock = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    curl("s3", "-X", "PUT", "--data", lock, f"http://{address}/ops?object-lock=")
    return address


class Network:
    def __init__(self, servers, minio, kind):
        print(f"SEED={SEED}")
        self.minio, self.random, self.counts, self.outage = minio, random.Random(f"{SEED} {kind}"), Counter(), ()
        self.roles, self.lock = Roles(servers, 2, self.assume_role), threading.Lock()
        context, ca = tls(servers.directory / "pki", "IP:0.0.0.0")
        url = f"https://0.0.0.0:{serve(servers, self.respond, context, '127.0.0.2')}"
        proxy, settings = servers.address(), servers.directory / "tinyproxy.conf"
        settings.write_text(f"Listen 127.0.0.1\nPort {proxy.split(':')[1]}\nBind 127.0.0.2\nBasicAuth me word\n")
        program = servers.spawn("tinyproxy", "tinyproxy", "-d", "-c", settings)
        program.until("it listens", lambda: fetch(f"http://{proxy}")[0])
        self.env = {"AWS_ENDPOINT_URL": url, "AWS_CA_BUNDLE": ca, "HTTPS_PROXY": f"http://me:word@{proxy}"}
        agent = f"http://127.0.0.1:{serve(servers, self.respond)}"
        self.env |= self.roles.variables(kind, url if kind == "web" else agent) | {"NO_PROXY": "other"}

    def assume_role(self):
        text = curl("sts", "--data", "Action=AssumeRole&Version=2011-06-15", f"http://{self.minio}/")
        return [re.search(f"<{name}>(.*?)<", text)[1] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]

    def respond(self, request):
        with self.lock:
            is_faulty, share = self.random.random() < 0.1, self.random.random()
            fault = self.random.choice(["rejected", "failed afterwards", "cut", "delayed"]) if is_faulty else "none"
            self.counts[fault] += 1
        if fault == "rejected" or request.route.endswith(self.outage):
            return error(503, "SlowDown")
        time.sleep(4 * share * (fault == "delayed"))
        reply = self.forward(request) if request.route.startswith("/ops") else self.roles.respond(request)
        self.counts["resumed"] += reply.status == 206
        if fault == "failed afterwards":
            return error(500, "InternalError")
        # A whole backup never arrives at once.
        return replace(reply, share=share if fault == "cut" else 0.95 if len(reply.body) > 18 << 20 else 1)

    def forward(self, request):
        if rejection := self.roles.rejection(request):
            self.counts["expired"] += 1
            return rejection
        with contextlib.closing(http.client.HTTPConnection(self.minio, timeout=TIMEOUT)) as connection:
            connection.request(request.command, request.path, request.body, dict(request.headers))
            response = connection.getresponse()
            headers = {name: value for name in ("ETag", "Content-Range") if (value := response.getheader(name))}
            return Reply(response.status, response.read(), headers)


def content(server):
    """The hash of the history, and the small keys with their revisions."""
    keys = call(server, "kv/range", {"key": b64("app/"), "range_end": b64("app0")})
    return call(server, "maintenance/hashkv", {})["hash"], keys["header"]["revision"], keys.get("kvs")


@pytest.mark.parametrize(("kind", "is_encrypted"), [("web", False), ("pod", True)])
def test_every_restored_store_equals_its_original(servers, minio, tmp_path, kind, is_encrypted):
    network, location, chance = Network(servers, minio, kind), f"s3://ops/{kind} ü+/", random.Random(SEED)
    env, flags, key = network.env, ["--backup-to", location, "--backup-interval", "20s", *ARCHIVING], []
    if is_encrypted:
        flags += ["--backup-encrypt-to", new_key(tmp_path / "key")]
        key = ["--identity", tmp_path / "key"]
    members, points = servers.cluster("serve", 3, *flags, env=env), []
    archived(location, 1, env=env)
    for number in range(20):
        members[0].quorate("put", f"large/{number}", "-", stdin=str(number % 10) * 1_000_000)
    while len(points) < 6 or ranges(location, env=env)[-1]["backups"] < 2:
        member = chance.choice(members)
        member.quorate("member", "lead", member.name, check=False)
        for _ in range(3):
            member.quorate("del", f"app/{chance.randrange(10)}", check=False)
            archived(location, put(member, f"app/{chance.randrange(10)}", str(chance.random())), env=env)
        points.append((time.time(), content(member)))
    last = put(members[0], "last")
    until("one range has every write", lambda: [one["last_revision"] for one in ranges(location, env=env)] == [last])
    for member in members:
        member.kill()
        assert not re.search("backup to .*(responds|attempts|gap)", member.output())

    stored = curl("s3", f"http://{minio}/ops?list-type=2&prefix={kind}")
    assert all(f"{one['backup']}.start" in stored for one in ranges(location, "--backups", env=env))

    options = {"env": env, "timeout": 5 * TIMEOUT}
    for moment, original in points:
        restored = servers.member("serve")
        restore(location, restored.data, "--to-time", f"{moment:.3f}", "--bump-revision", 0, *key, **options)
        assert content(restored.start().wait()) == original
        restored.kill()
    rehearsed = run(QUORATE, "snapshot", "rehearse", location, "--output=json", *key, **options)
    assert json.loads(rehearsed.stdout)[0]["reached_revision"] == last
    print(f"{len(points)} restores, {len(network.roles.expiries)} credentials, requests: {dict(network.counts)}")
    assert network.counts["resumed"] and network.counts["cut"]


def test_old_backups_leave_a_locked_bucket_and_a_long_outage_advises_no_loss(servers, minio, tmp_path):
    network, location = Network(servers, minio, "container"), "s3://ops/outage"
    flags = "--backup-to", location, "--backup-interval", "5s", "--backup-keep", 1
    server = servers.start("serve", *flags, env=network.env)
    first = until("it has a backup", lambda: ranges(location, "--backups", env=network.env))[0]
    until("it is deleted", lambda: first not in (ranges(location, "--backups", env=network.env) or [first]))
    server.kill()
    network.outage = ".db"
    message = rejected(location, tmp_path / "data", env=network.env, timeout=2 * TIMEOUT)[1]
    assert "same command again" in message and "--to-revision" not in message


def new_key(file, *flags):
    run(f"{AGE}-keygen", *flags, "-o", file)
    return run(f"{AGE}-keygen", "-y", file).stdout.strip()


@pytest.mark.parametrize("flags", [[], ["-pq"]])
def test_the_program_age_reads_and_writes_the_same_files(servers, tmp_path, flags):
    backups, key = tmp_path / "backups", tmp_path / "key"
    public = new_key(key, *flags)
    server = servers.start("serve", "--backup-to", backups, "--backup-encrypt-to", public, *ARCHIVING)
    archived(backups, 1)
    archived(backups, put(server, "key"))
    server.stop()
    for name, action, identity in ("plain", ["-d", "-i", key], []), ("again", ["-r", public], ["--identity", key]):
        for file in [file for file in backups.rglob("*") if file.is_file()]:
            run(AGE, *action, "-o", tmp_path / "converted", file)
            (tmp_path / "converted").replace(file)
        assert restore(backups, tmp_path / name, *identity)["keys"] == 1
