"""The configurations of the systemd manual pass `quorate doctor`. Each machine is a network namespace."""

import json
import re
from pathlib import Path

import pytest
from servers import QUORATE, ROOT, Program, Servers, run
from test_agent import Host

pytestmark = pytest.mark.skipif(
    run("unshare", "-Urn", "true", check=False).returncode != 0, reason="Missing: unprivileged user namespaces"
)


def start(host: Host, data: Path, edits: str) -> Program:
    """Starts a member with the packaged file and the settings in `edits`."""
    packaged = (ROOT / "deploy/systemd/quorate.toml").read_text()
    settings = dict(re.findall(r"^([\w-]+) = (.*)", f'{packaged}{edits}\ndata-dir = "{data}"', re.MULTILINE))
    file, ready = data.with_suffix(".toml"), data.with_suffix(".ready")
    file.write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
    member = host.start(QUORATE, "serve", "--config", file, "--ready-file", ready)
    member.until("it is ready", ready.exists)
    return member


def await_findings(host: Host, member: Program, codes: list[str], *flags: object) -> None:
    """A new cluster has more findings until its members vote and have their slots."""

    def passes() -> bool:
        done = run(*host.enter, QUORATE, "doctor", "--output", "json", *flags, check=False)
        print(done.stdout, done.stderr)
        assert "client_address" not in done.stdout
        return done.returncode == 0 and [one["code"] for one in json.loads(done.stdout)] == codes

    member.until(f"doctor finds only {codes}", passes)


def test_the_unchanged_configuration(servers: Servers, tmp_path: Path) -> None:
    host = Host(servers, 1)
    member = start(host, tmp_path / "a", "")
    await_findings(host, member, ["single_voter"], "--credentials", tmp_path / "a/root.pem")
    assert "requires TLS" in run(*host.enter, QUORATE, "status", "--credentials=", check=False).stderr


def test_the_configuration_of_a_cluster(servers: Servers, tmp_path: Path) -> None:
    (edits,) = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/operations/systemd.md").read_text(), re.DOTALL)
    first, token = Host(servers, 1), tmp_path / "join-token"
    member, as_root = start(first, tmp_path / "a", edits), ("--credentials", tmp_path / "a/root.pem")
    for number, name in (2, "b"), (3, "c"):
        token.write_text(run(*first.enter, QUORATE, "token", "create", *as_root).stdout)
        host = Host(servers, number, first)
        own = edits.replace(first.ip, host.ip).replace('"a"', f'"{name}"')
        start(host, tmp_path / name, f'{own}join-token-file = "{token}"')
    await_findings(first, member, [], *as_root)
