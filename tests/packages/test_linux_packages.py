"""The deb and the rpm, installed by dpkg and rpm in a throwaway overlay of this machine's root, and their unit."""

import configparser
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
from container_engine import Host
from native import require_arch
from private_machine import TIMEOUT, PrivateMachine, terminate, until_success

pytestmark = pytest.mark.full

CONFIG = "/etc/quorate/quorate.toml"
UNIT = "/usr/lib/systemd/system/quorate.service"
EDGE_UNIT = "/usr/lib/systemd/system/quorate-edge.service"
PATTERNS = {"deb": "quorate_*_amd64.deb", "rpm": "quorate-*.x86_64.rpm"}
# Minimal systems exclude the man pages. A Debian machine's rpm database is empty, so it satisfies no dependency.
INSTALL = {"deb": "dpkg --force-confold --path-include='*' --install", "rpm": "rpm --upgrade --nodeps"}
REMOVE = {"deb": "dpkg --remove quorate && dpkg --purge quorate", "rpm": "rpm --erase quorate"}
AS_NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
each_format = pytest.mark.parametrize("kind", ["deb", "rpm"])


class System:
    """A root directory whose changes go to memory, with the default ports free."""

    def __init__(self, machine, directory):
        machine.shell(f"""
            mount -t tmpfs scratch {directory}; cd {directory}; mkdir upper work root
            mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
            mount -t proc proc root/proc; mount -t tmpfs -o mode=755 run root/run; mount -t tmpfs dev root/dev
            mknod -m 666 root/dev/null c 1 3; mknod -m 666 root/dev/urandom c 1 9
        """)
        machine.change_root(directory / "root")
        self.machine, self.shell = machine, machine.shell
        self._root = Path(f"/proc/{machine.pid}/root{directory}/root")

    def path(self, name):
        return self._root / name.lstrip("/")

    def install(self, package):
        self.path(f"/run/{package.name}").write_bytes(package.read_bytes())
        return self.shell(f"{INSTALL[package.suffix[1:]]} /run/{package.name}")

    def unit(self):
        """The [Service] section. Of a repeated key, the last value."""
        unit = configparser.ConfigParser(strict=False)
        unit.read_string(self.path(UNIT).read_text())
        return unit["Service"]

    def service_command(self):
        unit = self.unit()
        user = ["setpriv", f"--reuid={unit['User']}", f"--regid={unit['Group']}", "--clear-groups", "--no-new-privs"]
        return [*user, "env", "NOTIFY_SOCKET=/run/notify", *shlex.split(unit["ExecStart"])]

    def start_service(self, *wrapper):
        """Starts the unit's command as its user, and waits for the notification that `Type=notify` needs."""
        assert self.unit()["Type"] == "notify"
        self.path("/run/notify").unlink(missing_ok=True)
        run = os.open(self.path("/run"), os.O_PATH)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(f"/proc/self/fd/{run}/notify")  # The whole path is too long for a socket.
            os.close(run)
            self.path("/run/notify").chmod(0o666)
            manager.settimeout(TIMEOUT)
            server = self.machine.start(*wrapper, *self.service_command())
            assert manager.recv(100).split() == [b"READY=1"]
        return server

    def follow(self, steps):
        """Runs a code block of the manual in /run, as root. Returns the last command's output."""
        for line in steps.splitlines():
            if line == "sudo systemctl enable --now quorate":
                self.shell("systemctl enable quorate")
                self.start_service()
            else:
                output = self.shell(f"cd /run; {line.removeprefix('sudo ')}")
        return output

    def record_systemctl(self):
        """Makes the packages' scripts believe that systemd runs. Returns a function that lists their new requests."""
        self.path("/run/systemd/system").mkdir(parents=True)
        self.path("/usr/bin/systemctl").write_text('#!/bin/sh\necho "$*" >>/run/systemctl.log\n')
        return lambda: self.shell("cat /run/systemctl.log; rm /run/systemctl.log").splitlines()


@pytest.fixture
def system(tmp_path):
    with PrivateMachine() as machine:
        yield System(machine, tmp_path)


@pytest.fixture(scope="module")
def previous_release(artifact, repository, tool, tmp_path_factory):
    """A directory with packages of a lower version, whose example configuration makes an open member."""
    directory = tmp_path_factory.mktemp("previous-release")
    subprocess.run(["dpkg-deb", "--extract", artifact(PATTERNS["deb"]), directory], check=True)
    config = directory / CONFIG[1:]
    config.write_text(config.read_text().replace("secure-if-new = true\n", ""))
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(repository)
        from packages.assemble import build, linux_packages, server_files

        patch.setattr(server_files, "CONFIGURATION", config)
        patch.setenv("PATH", str(Path(tool("nfpm")).parent), prepend=os.pathsep)
        binaries = (build.Binaries("x86_64", directory / "usr/bin"),)
        linux_packages.assemble(build.Build("0.0.1", binaries, "2.17", False, directory))
    return directory


@each_format
def test_an_upgrade_and_a_removal_keep_the_data(kind, system, artifact, previous_release):
    requests = system.record_systemctl()
    system.install(next(previous_release.glob(PATTERNS[kind])))
    assert not [line for line in requests() if re.search("start|enable", line)]
    assert system.shell("stat -c '%U:%G %a' /var/lib/quorate") == "quorate:quorate 700\n"
    assert 0 < int(system.shell("id -u quorate")) < 1000

    edited = system.path(CONFIG).read_text().replace('#name = "a"', 'name = "edited"')
    system.path(CONFIG).write_text(edited)
    server = system.start_service()
    system.shell("quorate put greeting hello --request-timeout 60")

    assert "systemctl restart quorate" in system.install(artifact(PATTERNS[kind]))
    assert not [line for line in requests() if re.search("start|stop|disable", line)]
    assert system.path(CONFIG).read_text() == edited
    assert system.path(CONFIG + {"deb": ".dpkg-dist", "rpm": ".rpmnew"}[kind]).exists()
    assert terminate(server) == 0
    server = system.start_service()
    assert "edited" in system.shell("quorate member list --request-timeout 60")
    assert terminate(server) == 0

    system.shell(REMOVE[kind])
    units = ("quorate.service", "quorate-edge.service")
    assert {f"{action} {unit}" for action in ("stop", "--no-reload disable") for unit in units} <= set(requests())
    assert system.shell("find /usr/bin /usr/share /usr/lib/systemd -name '*quorate*'") == ""

    system.install(artifact(PATTERNS[kind]))
    system.start_service()
    assert system.shell("quorate get greeting --request-timeout 60").strip() == "hello"


@each_format
def test_an_open_member_on_loopback_keeps_running_after_an_upgrade(kind, system, artifact, previous_release):
    system.install(next(previous_release.glob(PATTERNS[kind])))
    server = system.start_service()
    system.machine.run(*AS_NOBODY, "quorate", "put", "greeting", "hello", "--request-timeout=60")
    system.install(artifact(PATTERNS[kind]))
    assert "\nsecure-if-new = true\n" in system.path(CONFIG).read_text()
    assert terminate(server) == 0

    server = system.start_service()
    for user in ((), AS_NOBODY):
        assert system.machine.run(*user, "quorate", "get", "greeting", "--request-timeout=60") == "hello\n"
    assert terminate(server) == 0

    system.shell(f"sed -i s/127.0.0.1:2379/0.0.0.0:2379/ {CONFIG}")
    assert "--insecure" in system.machine.fail(*system.service_command())
    system.shell(f"sed -i s/^#insecure/insecure/ {CONFIG}")
    system.start_service()
    assert system.shell("quorate get greeting --request-timeout 60") == "hello\n"


@each_format
def test_the_first_steps_of_the_manual_start_a_closed_member(kind, system, artifact, examples):
    system.install(artifact(PATTERNS[kind]))
    (steps,) = examples("systemd.md", "Start")
    system.follow(steps)
    assert system.shell("quorate get greeting") == "hello\n"
    assert system.shell("stat -c '%U %a' /var/lib/quorate/root.pem") == "quorate 600\n"
    assert system.path("/run/shop.pem").stat().st_mode & 0o007 == 0
    system.shell("quorate register shop 10.0.0.5:80 --credentials /run/shop.pem -- true")

    get = ("quorate", "get", "greeting")
    assert "run the command with sudo" in system.machine.fail(*AS_NOBODY, *get)
    assert "(unauthenticated)" in system.machine.fail(*get, "--tls-ca=/var/lib/quorate/tls/ca.pem")


@each_format
def test_the_first_member_of_the_manuals_cluster_rejects_other_machines(kind, system, artifact, examples, tmp_path):
    system.install(artifact(PATTERNS[kind]))
    settings, steps, _ = examples("systemd.md", "A cluster")
    with Host(tmp_path) as other:
        address = other.attach("a", system.machine)
        unedited = re.sub(r"(?m)^listen-.*", "", system.path(CONFIG).read_text())
        system.path(CONFIG).write_text(unedited + settings.replace("10.0.0.1", address))
        assert system.follow(steps).startswith("quorate-join-")

        shutil.copy(system.path("/usr/bin/quorate"), tmp_path)
        ca = shutil.copy(system.path("/var/lib/quorate/tls/ca.pem"), tmp_path)
        put = [tmp_path / "quorate", "put", "greeting", "hello", f"--endpoints={address}:2379"]
        assert "requires TLS" in other.fail(*put)
        assert "(unauthenticated)" in other.fail(*put, "--tls-ca", ca)
        other.run(*put, "--credentials", shutil.copy(system.path("/var/lib/quorate/root.pem"), tmp_path))


def test_only_a_command_without_connection_options_acts_as_root(system, artifact):
    system.install(artifact(PATTERNS["deb"]))
    server = system.start_service()
    put = ("quorate", "put", "greeting", "hello")
    for option in ("--credentials=", "--user=", "--endpoints=http://127.0.0.1:2379", "--backup-endpoints=127.0.0.1:9"):
        assert "requires TLS" in system.machine.fail(*put, option), option
    assert "requires TLS" in system.machine.fail("env", "QUORATE_TOKEN=token", *put)
    # A child process inherits no credentials, but the command line finds them again.
    assert "root.pem" not in system.shell("quorate lock job -- env")
    system.machine.run("quorate", "lock", "job", "--", *put)

    # A saved login is for a plaintext server that had this address, and goes to no other.
    login = {"token": "token", "expires_at_ms": 2**60, "tls": {}}
    system.path("/run/state/quorate/logins").mkdir(parents=True)
    system.path("/run/state/quorate/logins/http%3A%2F%2F127.0.0.1%3A2379.json").write_text(json.dumps(login))
    assert "requires TLS" in system.machine.fail("env", "XDG_STATE_HOME=/run/state", *put)
    assert terminate(server) == 0

    listen = ("--listen-client=127.0.0.1:2379,127.0.0.1:2479", "--data-dir=/run/open")
    system.machine.start("quorate", "serve", *listen)
    until_success(lambda: system.machine.run(*put, "--endpoints=127.0.0.1:2479"))
    assert "connect with http://" in system.machine.fail(*put)
    system.machine.run(*put, "--endpoints=http://127.0.0.1:2379")


@each_format
def test_man_and_the_shells_find_their_files(kind, system, artifact):
    system.install(artifact(PATTERNS[kind]))
    assert "--listen-client" in system.shell("man quorate-serve")
    assert "snapshot" in system.shell("fish -c 'complete --do-complete \"quorate snap\"'")
    bash = ". /usr/share/bash-completion/completions/quorate; complete -p quorate"
    assert "quorate" in system.machine.run("bash", "-ec", bash)
    # The rpm's directory is searched by the zsh of rpm-based systems, not by Debian's.
    zsh = "fpath+=/usr/share/zsh/site-functions;" if kind == "rpm" else ""
    assert (
        system.machine.run("zsh", "-fc", zsh + "autoload compinit; compinit -uD; echo $_comps[quorate]") == "_quorate\n"
    )
    licence = {"deb": "/usr/share/doc/quorate/copyright", "rpm": "/usr/share/licenses/quorate/LICENSE"}[kind]
    assert "Apache License" in system.path(licence).read_text()


@pytest.mark.parametrize(("arch", "debian"), [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_the_packages_state_their_architecture_and_glibc(arch, debian, artifact, tool, tmp_path):
    require_arch(arch)
    deb, rpm = artifact(f"quorate_*_{debian}.deb"), artifact(f"quorate-*.{arch}.rpm")
    subprocess.run(["dpkg-deb", "--extract", deb, tmp_path], check=True)
    elf = subprocess.check_output(["readelf", "-hdV", tmp_path / "usr/bin/quorate"], text=True)
    assert {"x86_64": "X86-64", "aarch64": "AArch64"}[arch] in elf
    assert "libgcc_s" not in elf, "the packages do not depend on libgcc"
    needed = max(map(int, re.findall(r"GLIBC_2\.(\d+)", elf)))
    fields = subprocess.check_output(["dpkg-deb", "--field", deb, "Architecture", "Depends"], text=True)
    assert f"Architecture: {debian}\n" in fields
    assert int(re.search(r"libc6 \(>= 2\.(\d+)\)", fields)[1]) >= needed
    fields = subprocess.check_output(
        [tool("rpm"), "-qp", "--queryformat", "%{ARCH} [%{REQUIRENEVRS},]", rpm], text=True
    )
    assert fields.startswith(f"{arch} ")
    assert int(re.search(r"glibc >= 2\.(\d+)", fields)[1]) >= needed


@pytest.mark.parametrize("unit", [UNIT, EDGE_UNIT])
def test_systemd_accepts_the_unit_and_rates_it_as_hardened(unit, system, artifact):
    system.install(artifact(PATTERNS["deb"]))
    system.shell(f"systemd-analyze verify --recursive-errors=no {unit}")
    # The exposure is at most 2 of 10.
    system.shell(f"systemd-analyze security --offline=true --threshold=20 {unit}")


def test_a_boot_starts_the_edge_node_and_does_not_wait_for_it(system, artifact):
    system.install(artifact(PATTERNS["deb"]))
    system.shell("systemctl enable quorate quorate-edge")
    # systemd prints its units and the jobs of a boot, and runs nothing. It only looks up its control group.
    system.shell("mkdir -p /run/systemd /sys/fs/cgroup; unshare --cgroup mount -t cgroup2 -o ro none /sys/fs/cgroup")
    boot = system.shell("setpriv --reuid=quorate /lib/systemd/systemd --test --system --unit=multi-user.target")
    assert "Action: quorate-edge.service -> start" in boot

    def dependencies(unit):
        dump = boot.partition(f"-> Unit {unit}:")[2].partition("-> Unit ")[0]
        return set(re.findall(r"\t((?:Requires|Wants|Conflicts|Before|After): \S+\.target)", dump))

    # The member's unit has the default dependencies.
    edge = dependencies("quorate-edge.service")
    assert {one for one in edge if one.startswith("Before")} == {"Before: shutdown.target"}
    assert dependencies("quorate.service") - edge == {"Before: multi-user.target"}
    assert {"Type=notify", "JobRunningTimeoutSec=90s"} <= set(system.path(EDGE_UNIT).read_text().splitlines())


def test_failures_that_need_an_operator_are_not_restarted(system, artifact):
    system.install(artifact(PATTERNS["deb"]))

    def exit_code_after(change):
        system.shell(change)
        code = system.machine.start(*system.service_command()).wait(TIMEOUT)
        system.shell(f"cp /run/example.toml {CONFIG}; chown quorate /var/lib/quorate")
        return str(code)

    system.shell(f"cp {CONFIG} /run/example.toml")
    assert terminate(system.start_service()) == 0
    final = exit_code_after(f"echo 'quota = \"plenty\"' >>{CONFIG}")
    passing = [
        exit_code_after(f"sed -i s/127.0.0.1:2379/10.0.0.1:2379/ {CONFIG}"),
        exit_code_after("chown root /var/lib/quorate"),
        exit_code_after("mount -t tmpfs -o size=64k full-disk /var/lib/quorate"),
    ]
    assert system.unit()["RestartPreventExitStatus"] == final
    assert not {"0", final} & set(passing), "the address, the volume or free space may come later"


def test_the_sandbox_allows_what_the_server_does(system, artifact):
    system.install(artifact(PATTERNS["deb"]))
    server = system.start_service("strace", "-f", "-qq", "-o", "/run/trace")
    system.shell("""
        export QUORATE_REQUEST_TIMEOUT=60
        quorate put greeting hello; quorate snapshot save /run/backup.db; quorate defrag; quorate status
        quorate register web 127.0.0.1:80 -- true
        curl -sf --noproxy '*' --cacert /var/lib/quorate/tls/ca.pem https://127.0.0.1:2379/metrics
        quorate member add localhost:2480 --learner
    """)
    assert terminate(server) == 0
    trace = system.path("/run/trace").read_text().partition('execve("/usr/bin/quorate"')[2]

    def expand(names):
        for name in names:
            if name.startswith("@"):
                listed = system.shell(f"systemd-analyze syscall-filter {name}")
                yield from expand(re.findall(r"^ +([@\w-]+)$", listed, re.MULTILINE))
            else:
                yield name

    allowed = set()
    unit = system.path(UNIT).read_text()
    for denied, names in re.findall(r"^SystemCallFilter=(~?)(.*)", unit, re.MULTILINE):
        (allowed.difference_update if denied else allowed.update)(expand(names.split()))
    calls = set(re.findall(r"^\d+ +(\w+)\(", trace, re.MULTILINE))
    assert "fdatasync" in calls
    assert calls - allowed == set()
    assert set(re.findall(r"socket\((AF_\w+)", trace)) <= set(system.unit()["RestrictAddressFamilies"].split())
    assert "PROT_WRITE|PROT_EXEC" not in trace
