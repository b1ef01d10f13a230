"""The image and the Compose file. No container engine runs: the tests unpack the image, and start it as one would."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from native import require_arch
from private_machine import ENVIRONMENT, PrivateMachine, terminate, until_success

pytestmark = pytest.mark.full

GATEWAY = "10.89.0.1"


class Image:
    """The archive, read as Docker reads it (by crane) and unpacked as an OCI layout (by umoci)."""

    def __init__(self, arch, artifact, tool, directory):
        self.archive = artifact(f"quorate-image-*-linux-{arch}.oci.tar")
        subprocess.run([tool("crane"), "validate", "--tarball", self.archive], check=True)
        subprocess.run(["tar", "-xf", self.archive, "-C", directory], check=True)
        (entry,) = json.loads((directory / "manifest.json").read_text())
        (self.tag,) = entry["RepoTags"]
        document = json.loads((directory / entry["Config"]).read_text())
        self.architecture, self.config = document["architecture"], document["config"]
        image = f"{directory}:docker.io/library/{self.tag}"
        self.root = directory / "rootfs"
        subprocess.run([tool("umoci"), "raw", "unpack", "--image", image, self.root], check=True)
        # The mount points that an engine adds.
        (self.root / "proc").mkdir()
        (self.root / "etc/resolv.conf").write_text(f"nameserver {GATEWAY}\n")
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        self.emulator = []
        if arch == "aarch64":
            qemu = tool("qemu-execve-aarch64")
            (self.root / "qemu").mkdir()
            for path in [qemu, *re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", qemu], text=True))]:
                shutil.copy(path, self.root / "qemu")
            # qemu ends a thread with pthread_exit, which loads this library.
            libgcc = subprocess.check_output(["cc", "-print-file-name=libgcc_s.so.1"], text=True).strip()
            shutil.copy(libgcc, self.root / "qemu")
            self.emulator = ["/qemu/ld-linux-x86-64.so.2", "--library-path", "/qemu", "/qemu/qemu-execve-aarch64"]


class Container(PrivateMachine):
    """The image's root, read-only, with a volume, read-only mounts by their targets, and a network of its own."""

    def __init__(self, image, volume, environment=None, mounts=None):
        super().__init__()
        self.image = image
        self.variables = image.config["Env"] + [f"{name}={value}" for name, value in (environment or {}).items()]
        (target,) = image.config["Volumes"]
        if not volume.exists():
            self.run("cp", "-a", f"{image.root}{target}", volume)
        self.shell(f"mount --bind -o ro {image.root} {image.root}; mount --bind {volume} {image.root}{target}")
        for target, source in (mounts or {}).items():
            Path(f"{image.root}{target}").mkdir(parents=True, exist_ok=True)
            self.shell(f"mount --bind -o ro {source} {image.root}{target}")

    def _as_pid_1(self, command):
        user, group = self.image.config["User"].split(":")
        unshare = [shutil.which("unshare"), "--pid", "--fork", "--mount-proc", f"--root={self.image.root}"]
        return ["env", "-i", *self.variables, *unshare, "-S", user, "-G", group, *self.image.emulator, *command]

    def execute(self, *command):
        return self.run(*self._as_pid_1(command))

    def start_entry_point(self, command=None):
        return self.start(*self._as_pid_1(self.image.config["Entrypoint"] + (command or self.image.config["Cmd"])))

    def check_health(self):
        form, *command = self.image.config["Healthcheck"]["Test"]
        assert form == "CMD", "the image has no shell"
        return self.execute(*command)


class Host(PrivateMachine):
    """The machine of a container engine: a bridge, DNS for the running containers, and their published ports."""

    def __init__(self, directory, ports=()):
        super().__init__()
        self.addresses = directory / "addresses"
        self.addresses.mkdir()
        self.attached = 0
        # Without an address of its own, a bridge takes that of a port, and loses it with the port.
        self.shell("ip link add br0 address 02:00:00:00:00:01 type bridge")
        self.shell(f"ip address add {GATEWAY}/24 dev br0; ip link set br0 up")
        script = Path(__file__).with_name("container_network.py").resolve()
        network = self.start(sys.executable, script, GATEWAY, self.addresses, *ports, stdout=subprocess.PIPE)
        assert network.stdout.readline() == b"ready\n"

    def attach(self, name, container):
        """Connects a container, with an address that none had before."""
        self.attached += 1
        link, address = f"veth{self.attached}", f"10.89.0.{self.attached + 1}"
        pair = f"ip link add {link} netns {self.pid} type veth peer name eth0 netns {container.pid}"
        subprocess.run(["nsenter", f"--target={self.pid}", "--net", *pair.split()], env=ENVIRONMENT, check=True)
        self.shell(f"ip link set {link} master br0 up")
        container.shell(f"ip address add {address}/24 dev eth0; ip link set eth0 up")
        (self.addresses / name).write_text(address)
        return address


@pytest.fixture(scope="module")
def images(artifact, tool, tmp_path_factory):
    arches = os.environ["QUORATE_ARCHES"].split()
    return {arch: Image(arch, artifact, tool, tmp_path_factory.mktemp(arch)) for arch in arches}


@pytest.fixture(scope="module")
def client(images):
    """The command line, for use on the host."""
    return [images["x86_64"].root / "usr/bin/quorate", "--request-timeout", "30"]


@pytest.mark.parametrize(("arch", "architecture"), [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_the_entry_point_serves_as_an_unprivileged_user(arch, architecture, images, client, tmp_path):
    require_arch(arch)
    image = images[arch]
    assert image.architecture == architecture
    assert image.config["User"] == "65532:65532"
    assert set(image.config["ExposedPorts"]) == {"2379/tcp", "2380/tcp"}
    assert (image.root / "usr/share/licenses/quorate/LICENSE").exists()
    assert (image.root / "usr/share/licenses/quorate/THIRD-PARTY-NOTICES").exists()
    assert (image.root / "usr/share/licenses/glibc/COPYING.LIB").exists()

    with Host(tmp_path) as host, Container(image, tmp_path / "volume") as container:
        address = host.attach("registry", container)
        assert image.tag == ":".join(container.execute("/usr/bin/quorate", "--version").split()[:2])
        with pytest.raises(subprocess.CalledProcessError):
            container.check_health()
        server = container.start_entry_point()
        until_success(container.check_health)
        host.run(*client, "--endpoints", f"{address}:2379", "put", "greeting", "hello")
        # The first name is in /etc/hosts, and the second in DNS.
        for name in ("localhost", "registry"):
            get = ["/usr/bin/quorate", "--request-timeout", "30", "--endpoints", f"{name}:2379", "get", "greeting"]
            assert container.execute(*get).strip() == "hello"
        assert terminate(server) == 0
    assert (tmp_path / "volume/IDENTITY").stat().st_uid == 65532


def test_the_compose_file_runs_a_secure_cluster_that_keeps_its_data(images, client, repository, tool, tmp_path):
    compose = [tool("docker-compose"), "--file", repository / "deploy/container/compose.yaml"]
    services = json.loads(subprocess.check_output([*compose, "config", "--format", "json"]))["services"]
    image = images["x86_64"]
    assert [service["image"] for service in services.values()] == [image.tag] * 4
    ca = services.pop("ca")
    ports = {name: service["ports"][0] for name, service in services.items()}
    endpoints = [f"{port['host_ip']}:{port['published']}" for port in ports.values()]
    published = [f"{port['host_ip']}:{port['published']}:{name}:{port['target']}" for name, port in ports.items()]

    with contextlib.ExitStack() as stack:
        host = stack.enter_context(Host(tmp_path, published))
        running = {}

        def create(service):
            volume, *others = service["volumes"]
            assert volume["target"] in image.config["Volumes"]
            mounts = {other["target"]: tmp_path / other["source"] for other in others}
            return Container(image, tmp_path / volume["source"], service.get("environment"), mounts)

        def up(*names):
            with create(ca) as container:
                container.execute(*image.config["Entrypoint"], *ca["command"])
            for name in names:
                assert services[name]["depends_on"]["ca"]["condition"] == "service_completed_successfully"
                container = stack.enter_context(create(services[name]))
                host.attach(name, container)
                running[name] = container, container.start_entry_point(services[name]["command"])
            for name in names:
                until_success(running[name][0].check_health)

        def down(*names):
            for name in names:
                container, server = running.pop(name)
                assert terminate(server) == 0
                container.shell("ip link delete eth0")
                (host.addresses / name).unlink()

        def on_host(endpoint, *arguments):
            return until_success(lambda: host.run(*client, "--endpoints", endpoint, *arguments)).strip()

        up(*services)
        with pytest.raises(subprocess.CalledProcessError):
            host.run(*client, "--endpoints", endpoints[0], "--tls-ca", tmp_path / "ca/ca.pem", "get", "greeting")
        # As in docs/operations/containers.md.
        issue = ["/usr/bin/quorate", "cert", "issue", "--for-user", "root", "--out", "-"]
        (tmp_path / "root.pem").write_text(running["quorate-1"][0].execute(*issue))
        client = [*client, "--credentials", tmp_path / "root.pem"]
        on_host(endpoints[0], "put", "greeting", "hello")
        assert [on_host(endpoint, "get", "greeting") for endpoint in endpoints] == ["hello"] * 3
        # The host cannot resolve the names that the members advertise, and discovery works all the same.
        instances = [*client, "--endpoints", endpoints[2], "instances", "web"]
        assert "10.0.0.5:8080" in on_host(endpoints[1], "register", "web", "10.0.0.5:8080", "--", *instances)

        # A member that comes back with another address is found again: the two that remain are a quorum.
        down("quorate-1")
        up("quorate-1")
        down("quorate-2")
        on_host(",".join(endpoints), "put", "greeting", "again")

        # The first member is healthy without a quorum, while the others' names do not resolve.
        down("quorate-1", "quorate-3")
        up("quorate-1")
        up("quorate-2", "quorate-3")
        assert [on_host(endpoint, "get", "greeting") for endpoint in endpoints] == ["again"] * 3
