"""The server's tar archive, unpacked and run as a user would."""

import json
import platform
import socket
import subprocess
import tarfile

import pytest
from native import require_arch


@pytest.fixture(scope="module")
def unpacked(artifact, tmp_path_factory):
    archive = artifact(f"quorate-[0-9]*-linux-{platform.machine()}.tar.gz")
    directory = tmp_path_factory.mktemp("server-archive")
    subprocess.run(["tar", "-xzf", archive, "-C", directory], check=True)
    (top,) = directory.iterdir()
    assert archive.name == f"{top.name}.tar.gz"
    return top


def test_the_archive_has_what_an_installation_needs(unpacked, repository):
    version = subprocess.check_output([unpacked / "bin/quorate", "--version"], text=True).split()[1]
    assert unpacked.name.startswith(f"quorate-{version}-")
    assert (unpacked / "LICENSE").read_text() == (repository / "LICENSE").read_text()
    for name, text in {
        "lib/systemd/system/quorate.service": "\nExecStart=/usr/local/bin/quorate serve ",
        "lib/systemd/system/quorate-edge.service": "\nExecStart=/usr/local/bin/quorate edge ",
        "etc/quorate/edge.toml": "#join = ",
        "share/quorate/THIRD-PARTY-NOTICES": "\nopenraft ",
        "share/man/man1/quorate.1": ".TH",
        "share/man/man1/quorate-serve.1": ".TH",
        "share/bash-completion/completions/quorate": "complete -F",
        "share/zsh/site-functions/_quorate": "#compdef quorate",
        "share/fish/vendor_completions.d/quorate.fish": "complete -c quorate",
        "share/quorate/monitoring/alerts.yml": "alert:",
        "share/quorate/monitoring/dashboard.json": '"panels"',
    }.items():
        assert text in (unpacked / name).read_text(), name


def test_the_example_configuration_starts_a_secure_server(unpacked, user_environment, tmp_path):
    quorate = unpacked / "bin/quorate"
    serve = [quorate, "serve", "--config", unpacked / "etc/quorate/quorate.toml", "--data-dir", tmp_path / "data"]
    serve += ["--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0", "--ready-file", tmp_path / "ready"]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(60)
        server = subprocess.Popen(serve, env=user_environment | {"NOTIFY_SOCKET": str(tmp_path / "notify")})
        try:
            assert manager.recv(100).split() == [b"READY=1"]
            (address,) = json.loads((tmp_path / "ready").read_text())["client"]
            client = [quorate, "--endpoints", address, "--request-timeout", "60"]
            assert subprocess.run([*client, "put", "greeting", "hello"], env=user_environment).returncode != 0
            client += ["--credentials", tmp_path / "data/root.pem"]
            subprocess.run([*client, "put", "greeting", "hello"], env=user_environment, check=True)
            assert subprocess.check_output([*client, "get", "greeting"], env=user_environment).strip() == b"hello"
            server.terminate()
            assert server.wait(60) == 0
        finally:
            server.kill()
            server.wait()


@pytest.mark.full
def test_the_arm_archive_has_the_arm_server(artifact):
    require_arch("aarch64")
    with tarfile.open(artifact("quorate-[0-9]*-linux-aarch64.tar.gz")) as archive:
        header = archive.extractfile(f"{archive.next().name}/bin/quorate").read(20)
    assert header[:4] == b"\x7fELF" and header[18] == 183  # EM_AARCH64
