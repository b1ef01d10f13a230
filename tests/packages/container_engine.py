"""A stand-in for a container engine: it unpacks the image, and starts it in private namespaces."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from private_machine import ENVIRONMENT, PrivateMachine

GATEWAY = "10.89.0.1"


class Image:
    """The archive, read as Docker reads it (by crane) and unpacked as an OCI layout (by umoci).

    QUORATE_IMAGE_SERVER names a server to use instead of the x86-64 image's own, such as a debug build.
    """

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
        if arch == "x86_64" and (server := os.environ.get("QUORATE_IMAGE_SERVER")):
            shutil.copy(server, self.root / "usr/bin/quorate")
            # It may need libgcc, and a newer glibc.
            for library in re.findall(r"\s/(\S+)", subprocess.check_output(["ldd", server], text=True)):
                (self.root / library).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(f"/{library}", self.root / library)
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

    def start_entry_point(self, command=None, **options):
        command = self.image.config["Entrypoint"] + (command or self.image.config["Cmd"])
        return self.start(*self._as_pid_1(command), **options)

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
