"""The command line asks before it destroys, takes no right by a grant, and leaves no secret open."""

import json
import subprocess

import pytest
from servers import QUORATE, TIMEOUT, run, typed, until


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.mark.parametrize(
    ("prepare", "destroy"),
    [
        ("put orders/1 paid", "del orders/ --prefix"),
        ("put orders/1 paid", "compact --all"),
        ("queue put mails hello", "queue purge mails"),
        ("partitions add logs a", "partitions delete logs"),
    ],
)
def test_a_person_confirms_a_bulk_deletion_and_a_script_does_not(server, prepare, destroy):
    def state():
        return server.quorate("get", "", "--prefix", "--output", "json").stdout

    server.quorate(*prepare.split())
    before = state()
    code, screen = typed(server, "n", *destroy.split())
    assert code == 1 and "[y/N]" in screen and state() == before
    assert typed(server, "y", *destroy.split())[0] == 0
    server.quorate(*prepare.split())
    server.quorate(*destroy.split())


def test_a_script_deletes_from_a_pid_namespace_that_lacks_its_process_group(server):
    inside = ["unshare", "--user", "--map-root-user", "--pid", "--fork"]
    if run(*inside, "true", check=False).returncode:
        pytest.skip("Missing: unprivileged user namespaces")
    server.quorate("put", "inside/1", "a")
    run(*inside, QUORATE, "del", "inside/", "--prefix", "--endpoints", server.url)
    assert server.quorate("get", "inside/1", check=False).returncode == 6


def test_a_script_needs_yes_to_push_over_a_hotfix(server, tmp_path):
    (tmp_path / "app.yaml").write_text("limit: 1\n")
    server.quorate("config", "push", tmp_path)
    server.quorate("config", "publish", "-", "--name", "app.yaml", stdin="limit: 2\n")
    pushed = server.quorate("config", "push", tmp_path, check=False)
    assert pushed.returncode == 8 and "edited elsewhere" in pushed.stderr and "--yes" in pushed.stderr
    assert "limit: 2" in server.quorate("config", "get", "app.yaml").stdout
    server.quorate("config", "push", tmp_path, "--yes")
    assert "limit: 1" in server.quorate("config", "get", "app.yaml").stdout


def test_grants_add_unless_they_replace(server):
    def rights():
        role = json.loads(server.quorate("role", "get", "shop", "--output", "json").stdout)
        return [permission["rights"] for permission in role["keys"] + role["services"]]

    server.quorate("role", "add", "shop")
    grants = [f"grant-permission shop {right} /shop/ --prefix" for right in ("read", "write")]
    grants += [f"grant-service shop {right} shop" for right in ("discover", "register", "operate")]
    running = [subprocess.Popen([QUORATE, "role", *grant.split(), "--endpoints", server.url]) for grant in grants]
    assert not any(grant.wait(TIMEOUT) for grant in running)
    body = json.dumps({"rights": ["secrets"], "service": "shop", "add": True})
    assert server.http("/v1/role/services?name=shop", body, method="PUT")[0] == 200
    assert rights() == [["read", "write"], ["discover", "register", "operate", "secrets"]]
    for grant in grants[0], grants[2]:
        server.quorate("role", *grant.split(), "--replace")
    assert rights() == [["read"], ["discover"]]


def test_only_an_operators_deregistration_is_audited(server):
    for address in "10.0.0.5:80", "10.0.0.6:80":
        assert server.http(f"/v1/services/web/instances/{address}", "{}", method="PUT")[0] == 200
    server.quorate("deregister", "web", "10.0.0.5:80", "--why", "bad disk")
    assert server.http("/v1/services/web/instances/10.0.0.6:80", method="DELETE")[0] == 200
    audit = server.quorate("audit").stdout
    assert "deregister instance 10.0.0.5:80" in audit and "bad disk" in audit and "10.0.0.6" not in audit


def test_a_file_that_gets_a_secret_is_closed_to_others(servers, tmp_path):
    (tmp_path / "key").write_text("ab" * 32)
    server = servers.member("serve", "--secure", "--secrets-key-file", tmp_path / "key", scheme="https")
    server.start().wait(quorum=False)
    file, root = tmp_path / "file", ["--credentials", server.data / "root.pem", "--endpoints", server.url]
    publish = "config", "publish", "-", "--name", "db.yaml", "--secret", f"password={tmp_path / 'key'}"
    server.quorate(*publish, *root[:2], stdin="password: ${secret:password}\n")

    def mode_after(*command, is_redirected=False):
        with file.open("w") as output:
            file.chmod(0o644)
            subprocess.run([QUORATE, *command, *root], stdout=output if is_redirected else None, check=True)
        assert file.stat().st_size
        return file.stat().st_mode & 0o777

    for command in (
        ("cert", "issue", "--service", "shop", "--out", file),
        ("config", "watch", "db.yaml", file, "--once"),
    ):
        assert (mode_after(*command), mode_after(*command, "--mode", "604")) == (0o640, 0o604)
    for command in "cert issue --service shop --out -", "token create":
        assert mode_after(*command.split(), is_redirected=True) == 0o640


def test_a_lock_is_held_for_background_processes(servers, server, tmp_path):
    lock = [QUORATE, "lock", "build", "--endpoints", server.url]
    # The worker begins once its shell has exited.
    worker = "while kill -0 $$; do sleep 0.01; done; touch started; until [ -e end ]; do sleep 0.01; done"

    def is_held():
        return {0: False, 8: True}[run(*lock, "--timeout", 0, "--", "true", check=False).returncode]

    def start(*flags):
        (tmp_path / "started").unlink(missing_ok=True)
        job = servers.spawn("job", *lock, *flags, "--", "sh", "-c", f"({worker}) &")
        until("the worker runs", (tmp_path / "started").exists)
        return job

    try:
        assert start("--detach").process.wait(TIMEOUT) == 0 and not is_held()
        assert start().stop() == 143 and not is_held()
        job = start()
        assert is_held()
    finally:
        (tmp_path / "end").touch()
    assert job.process.wait(TIMEOUT) == 0 and not is_held()
