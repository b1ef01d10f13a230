"""Backups to a stand-in for S3, with chosen faults. `make interop-s3` has real storage, with random faults."""

from collections import Counter
from dataclasses import replace

import pytest
from archives import ARCHIVING, archived, put, ranges, rejected, restore
from bucket import LOCATION, Bucket, Reply, Roles, error, serve
from servers import until


@pytest.fixture
def bucket(servers):
    return Bucket(servers)


def start(servers, env, *flags):
    return servers.start("serve", "--backup-to", LOCATION, *ARCHIVING, *flags, env=env)


def test_every_request_survives_an_error_and_a_cut_response(servers, bucket, tmp_path):
    def fail_twice(request):
        attempts[request.command, request.path] += 1
        if attempts[request.command, request.path] == 1:
            is_completion = request.command == "POST" and request.body
            return error(200, "InternalError") if is_completion else error(503, "SlowDown")
        return replace(bucket.respond(request), share=0.9) if attempts[request.command, request.path] == 2 else None

    attempts, bucket.intercept = Counter(), fail_twice
    server = start(servers, bucket.env)
    server.until("it has a backup", lambda: "stored the backup" in server.output())
    archived(LOCATION, put(server, "key"), env=bucket.env)
    server.stop()
    assert "backup to" not in server.output()
    attempts.clear()
    assert restore(LOCATION, tmp_path / "restored", env=bucket.env)["keys"] == 1


def test_a_gateway_may_send_files_in_chunks(servers, bucket, tmp_path):
    def chunked(request):
        body = bucket.respond(request).body
        return Reply(body=b"%x\r\n%b\r\n0\r\n\r\n" % (len(body), body), headers={"Transfer-Encoding": "chunked"})

    bucket.intercept = lambda request: request.command == "GET" and chunked(request)
    archived(LOCATION, put(start(servers, bucket.env), "key"), env=bucket.env)
    assert restore(LOCATION, tmp_path / "restored", env=bucket.env)["keys"] == 1


def test_only_a_lost_file_gets_advice_that_loses_data(servers, bucket, tmp_path):
    server = start(servers, bucket.env)
    archived(LOCATION, 1, env=bucket.env)
    archived(LOCATION, put(server, "key"), env=bucket.env)
    server.kill()

    def message(suffix, reply):
        bucket.intercept = lambda request: request.route.endswith(suffix) and reply
        return rejected(LOCATION, tmp_path / "restored", env=bucket.env)[1]

    for suffix in ".db", ".start", ".log":
        denied = message(suffix, error(403, "AccessDenied", "no kms:Decrypt"))
        assert "no kms:Decrypt" in denied and "again" in denied and "--to-revision" not in denied
        for lost in error(404, "NoSuchKey"), Reply(body=b"damaged"):
            assert "loses all" in message(suffix, lost)
    moved = replace(error(301, "PermanentRedirect"), headers={"x-amz-bucket-region": "eu-west-1"})
    assert "set AWS_REGION=eu-west-1" in message("", moved)


def test_a_backup_is_deleted_only_if_it_reads_back_wrong(servers, bucket):
    replies = [error(403, "AccessDenied"), Reply(body=b"wrong"), Reply(body=b"wrong")]
    bucket.intercept = lambda request: (
        request.command == "GET" and request.route.endswith(".db") and replies and read(request)
    )

    def read(request):
        keys.append(request.route.removeprefix("/ops/"))
        return replies.pop()

    keys = []
    server = start(servers, bucket.env, "--backup-interval", "1s")
    server.until("it has a backup", lambda: "stored the backup" in server.output())
    assert [key in bucket.files for key in keys] == [False, False, True]


def test_a_retention_rule_delays_deletes_without_an_alert(servers, bucket):
    bucket.intercept = lambda request: request.command == "DELETE" and error(403, "RetentionPolicyNotMet")
    server = start(servers, bucket.env, "--backup-interval", "1s", "--backup-keep", 1)
    first = until("it has three backups", lambda: bucket.keys(".db")[:-2])[0]
    assert "backup to" not in server.output()
    # A hold on one backup keeps no other.
    second, hold = bucket.keys(".db")[1], error(403, "ObjectUnderActiveHold")
    bucket.intercept = lambda request: request.command == "DELETE" and request.route.endswith(first) and hold
    until("the second is deleted", lambda: second not in bucket.files)
    until("its start file is deleted", lambda: not bucket.keys(second.rpartition("/")[2] + ".start"))
    assert bucket.keys(first.rpartition("/")[2] + ".start")
    bucket.intercept = lambda _: None
    until("the first is deleted", lambda: first not in bucket.files)


@pytest.mark.parametrize("kind", ["web", "pod", "container", "instance"])
def test_credentials_that_expire_are_replaced(servers, bucket, kind):
    roles = Roles(servers, 3600)
    env = bucket.endpoint | roles.variables(kind, f"http://127.0.0.1:{serve(servers, roles.respond)}")
    env |= {"AWS_ACCESS_KEY_ID": ""}
    bucket.intercept = roles.rejection
    server = start(servers, env)
    server.until("it has a backup", lambda: "stored the backup" in server.output())
    assert len(roles.expiries) == 1
    if kind != "container":
        roles.proof.write_text("second-proof")
    roles.expiries.clear()
    archived(LOCATION, put(server, "key"), env=env)
    assert "backup to" not in server.output()


def test_a_missing_or_rejected_role_does_not_lead_to_instance_metadata(servers, bucket, tmp_path):
    roles = Roles(servers, 3600)
    url = f"http://127.0.0.1:{serve(servers, roles.respond)}"
    roles.proof.write_text("another")
    message = rejected(LOCATION, tmp_path / "data", env=bucket.endpoint | roles.variables("container", url))[1]
    assert "AccessDenied" in message and "first-proof" not in message
    ranges(LOCATION, env=bucket.endpoint | {"AWS_EC2_METADATA_SERVICE_ENDPOINT": url})
    assert not roles.expiries
