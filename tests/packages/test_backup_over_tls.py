"""A member with the chart's arguments and environment, in the image's file system, backs up to SeaweedFS over TLS.

Both run in a network namespace that has only loopback.
"""

import base64
import json
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from archives import AGE_KEYS
from container_engine import Container, Image
from kubelet import expand
from native import run
from private_machine import TIMEOUT, terminate, until_success
from servers import Servers, until

pytestmark = pytest.mark.full

BUNDLE = "etc/ssl/certs/ca-certificates.crt"
KEY, SECRET = "backup", "s3cret/with+signs"
PUBLIC_KEY, PRIVATE_KEY = next(iter(AGE_KEYS.items()))
FIELDS = {"metadata.name": "quorate-0", "metadata.labels['topology.kubernetes.io/zone']": "a"}
Values = dict[str, Any]
Finder = Callable[[str], Path]


class Storage:
    """An S3 server with the bucket `ops`, and a certificate from a CA of its own."""

    def __init__(self, directory: Path, weed: Path, servers: Servers) -> None:
        self.directory, self.weed, self.ca = directory, weed, directory / "ca.pem"
        parts = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
        self.ports = {part: servers.address().split(":")[1] for part in parts}
        self.url = f"https://localhost:{self.ports['s3.port']}"
        directory.mkdir()
        for options in (
            "-subj /CN=ca -keyout ca.key -out ca.pem",
            "-subj /CN=s3 -keyout s3.key -out s3.pem -CA ca.pem -CAkey ca.key"
            " -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE",
        ):
            run(*f"openssl req -x509 -newkey rsa:2048 -nodes {options}".split(), cwd=directory)
        user = {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
        (directory / "users.json").write_text(json.dumps({"identities": [user]}))

    def start(self, container: Container) -> None:
        flags = [f"-{name}={port}" for name, port in self.ports.items()]
        flags += ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.port.iceberg=0", "-master.telemetry=false"]
        flags += ["-dir=.", "-master.peers=none", "-master.volumeSizeLimitMB=100", "-volume.max=30"]
        flags += ["-s3.config=users.json", "-s3.cert.file=s3.pem", "-s3.key.file=s3.key"]
        # It leaves sockets in /tmp, so it gets its own. The program is opened first, in case it is below /tmp.
        script = f'exec 3<{self.weed}; mount --bind {self.directory} /tmp; cd /tmp; exec /proc/self/fd/3 "$@" 2>log'
        container.start("unshare", "--mount", "sh", "-ec", script, "weed", "server", "-s3", *flags)
        until_success(lambda: self.request(container, "PUT"))

    def request(self, container: Container, method: str, path: str = "", *more: str) -> str:
        flags = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY}:{SECRET}", "--cacert", self.ca]
        flags += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        return container.run("curl", "-fs", "-X", method, *flags, *more, f"{self.url}/ops{path}")


class Member:
    """The pod of a release with one voter."""

    def __init__(self, image: Image, container: Container, storage: Storage, helm: list[Any], directory: Path) -> None:
        self.root, self.container, self.storage, self.helm = image.root, container, storage, helm
        self.directory, self.log = directory, directory / "member.log"

    def start(self, values: Values) -> subprocess.Popen[bytes]:
        """Renders the chart, and resolves the pod's environment and volumes as a kubelet does."""
        objects = {one["kind"]: one for one in yaml.safe_load_all(run(*self.helm, input=json.dumps(values)))}
        ca, members = objects["Secret"], objects["ConfigMap"]
        sources = {
            ca["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in ca["data"].items()},
            members["metadata"]["name"]: members["data"],
            "quorate-s3": {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET},
            "storage-ca": {"ca.crt": self.storage.ca.read_text()},
        }
        pod = objects["StatefulSet"]["spec"]["template"]["spec"]
        (spec,) = pod["containers"]

        environment: dict[str, str] = {}
        for source in spec.get("envFrom", []):
            environment |= sources[source["secretRef"]["name"]]
        for variable in spec["env"]:
            match variable:
                case {"name": name, "valueFrom": {"fieldRef": field}}:
                    environment[name] = FIELDS[field["fieldPath"]]
                case {"name": name, "valueFrom": {"configMapKeyRef": entry}}:
                    environment[name] = sources[entry["name"]][entry["key"]]
                case _:
                    environment[variable["name"]] = expand(variable["value"], environment)
        self.container.variables += [f"{name}={value}" for name, value in environment.items()]
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost quorate-0.quorate-headless.ops.svc.cluster.local\n")

        targets = {mount["name"]: self.root / mount["mountPath"][1:] for mount in spec["volumeMounts"]}
        for volume in pod["volumes"]:
            files, target = self.directory / volume["name"], targets[volume["name"]]
            files.mkdir()
            target.mkdir(parents=True)
            for name, text in sources[volume["secret"]["secretName"]].items() if "secret" in volume else ():
                (files / name).write_text(text)
            self.container.shell(f"chown -R {pod['securityContext']['runAsUser']} {files}")
            self.container.shell(f"mount --bind {files} {target}")
        with self.log.open("w") as log:
            return self.container.start_entry_point([expand(word, environment) for word in spec["args"]], stderr=log)

    def quorate(self, *arguments: str) -> str:
        """Repeats a command, as with `kubectl exec`, until it succeeds."""
        return until_success(lambda: self.container.execute("/usr/bin/quorate", *arguments))

    def has_rejected_a_certificate(self) -> bool:
        return bool(re.search(r"(WARN|ERROR).*backup.*certificate", self.log.read_text()))

    def assert_backs_up(self, values: Values) -> None:
        self.storage.start(self.container)
        # SeaweedFS makes buckets before it can store objects, and a failed backup is repeated only after a minute.
        until_success(lambda: self.storage.request(self.container, "PUT", "/ready", "--data", "yes"))
        server = self.start(values)

        def backups() -> list[str]:
            assert server.poll() is None and not self.has_rejected_a_certificate()
            return re.findall(r"<Key>(quorate/[^/<]*\.db)</Key>", self.storage.request(self.container, "GET"))

        backup = until("the bucket has a backup", backups, TIMEOUT)[0]
        (self.directory / "run/backup.key").write_text(PRIVATE_KEY)
        flags = ["--data-dir", "/run/quorate/restored", "--identity", "/run/quorate/backup.key"]
        self.quorate("snapshot", "restore", f"s3://ops/{backup}", *flags)
        assert terminate(server) == 0


@pytest.fixture
def member(artifact: Finder, tool: Finder, servers: Servers, tmp_path: Path) -> Iterator[Member]:
    image = Image("x86_64", artifact, tool, tmp_path)
    helm = [tool("helm"), "template", "quorate", artifact("quorate-chart-*.tgz"), "--namespace=ops", "--values=-"]
    with Container(image, tmp_path / "volume") as container:
        member = Member(image, container, Storage(tmp_path / "s3", tool("weed"), servers), helm, tmp_path)
        member.log.touch()
        yield member
    print(member.log.read_text())


@pytest.fixture
def values(member: Member, repository: Path) -> Values:
    """The manual's example, for one voter and this storage."""
    manual = (repository / "docs/operations/kubernetes.md").read_text()
    values = yaml.safe_load(re.findall(r"```yaml\n([^`]*backup-to[^`]*)```", manual)[0])
    values["voters"]["replicas"] = 1
    assert values["voters"]["config"]["backup-encrypt-to"] == "age1..."
    values["voters"]["config"]["backup-encrypt-to"] = PUBLIC_KEY
    values["voters"]["extraEnv"].append({"name": "AWS_ENDPOINT_URL", "value": member.storage.url})
    return values


def test_a_ca_in_the_bundle_of_the_image_is_trusted(member: Member, values: Values) -> None:
    # No public CA signs for loopback, so the storage's CA joins them. The file keeps its path, owner and mode.
    bundle = member.root / BUNDLE
    bundle.write_text(bundle.read_text() + member.storage.ca.read_text())
    member.assert_backs_up(values)


def test_a_private_ca_is_mounted_from_a_secret(member: Member, values: Values) -> None:
    values["extraVolumes"] = [{"name": "storage-ca", "secret": {"secretName": "storage-ca"}}]
    values["extraVolumeMounts"] = [{"name": "storage-ca", "mountPath": "/etc/storage"}]
    values["extraEnv"] = [{"name": "AWS_CA_BUNDLE", "value": "/etc/storage/ca.crt"}]
    member.assert_backs_up(values)


def test_storage_with_another_ca_gets_nothing(member: Member, values: Values) -> None:
    member.storage.start(member.container)
    member.start(values)
    until("a backup fails", member.has_rejected_a_certificate, TIMEOUT)
    assert "<Key>" not in member.storage.request(member.container, "GET")


def test_the_member_does_not_start_without_the_secret(member: Member, values: Values) -> None:
    del values["voters"]["envFrom"]
    assert member.start(values).wait(TIMEOUT) == 2
    assert "AWS_ACCESS_KEY_ID" in member.log.read_text()
