"""The image and the Compose file. No container engine runs: the tests unpack the image, and start it as one would."""

import contextlib
import json
import os
import ssl
import subprocess

import pytest
from container_engine import Container, Host, Image
from native import require_arch
from private_machine import terminate, until_success

pytestmark = pytest.mark.full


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
    assert "Mozilla Public License" in (image.root / "usr/share/licenses/ca-certificates/NOTICE").read_text()
    roots = ssl.create_default_context(cafile=image.root / "etc/ssl/certs/ca-certificates.crt").get_ca_certs()
    assert {"Amazon Root CA 1", "GTS Root R1", "ISRG Root X1"} <= {root["subject"][-1][0][1] for root in roots}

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
