"""The image and the Compose file. No container engine runs: the tests unpack the image, and start it as one would."""

import contextlib
import json
import os
import re
import shlex
import ssl
import subprocess

import pytest
from container_engine import Container, Host, Image
from native import require_arch
from private_machine import TIMEOUT, terminate, until_success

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
        container.execute("quorate", "--request-timeout", "30", "put", "greeting", "hello")
        assert "requires TLS" in host.fail(*client, "--endpoints", f"{address}:2379", "get", "greeting")
        # The first name is in /etc/hosts, and the second in DNS.
        for name in ("localhost", "registry"):
            get = ["/usr/bin/quorate", "--request-timeout", "30", "--endpoints", f"{name}:2379", "get", "greeting"]
            tls = ["--credentials", "/var/lib/quorate/root.pem", "--tls-server-name", "localhost"]
            assert container.execute(*get, *tls).strip() == "hello"
        assert terminate(server) == 0
    assert (tmp_path / "volume/IDENTITY").stat().st_uid == 65532


def test_the_first_steps_of_the_manual_start_a_closed_member(images, client, examples, tmp_path):
    image = images["x86_64"]
    (steps,) = examples("containers.md", "One member")
    load, run, put, issue = steps.splitlines()
    assert shlex.split(load, comments=True) == ["docker", "load", "-i", f"dist/{image.archive.name}"]
    # No variable, flag or command changes the image's defaults.
    started = re.fullmatch(rf"docker run -d --name (\S+) -p (\S+):(\d+) -v \S+:(\S+) {image.tag}", run)
    name, published, port, volume = started.groups()
    assert volume in image.config["Volumes"]

    with Host(tmp_path, [f"{published}:{name}:{port}"]) as host, Container(image, tmp_path / "volume") as container:
        address = f"{host.attach(name, container)}:{port}"
        container.start_entry_point()
        until_success(container.check_health)
        container.execute(*put.removeprefix(f"docker exec {name} ").split())
        command, file = re.fullmatch(rf"\(umask 077; docker exec {name} (.*) >(\S+)\)", issue).groups()
        (tmp_path / file).write_text(container.execute(*command.split()))

        as_shop = [*client, "--credentials", tmp_path / file]
        assert "10.0.0.5:80" in host.run(
            *as_shop, "register", "shop", "10.0.0.5:80", "--", *as_shop, "instances", "shop"
        )
        assert "permission denied" in host.fail(*as_shop, "get", "greeting")
        trusting = ["--tls-ca", tmp_path / "volume/tls/ca.pem", "--tls-server-name", "localhost"]
        for request in (["get", "greeting"], ["put", "greeting", "changed"], ["services"]):
            assert "requires TLS" in host.fail(*client, "--endpoints", address, *request)
            assert "(unauthenticated)" in host.fail(*client, "--endpoints", address, *trusting, *request)
        assert container.execute("quorate", "get", "greeting") == "hello\n"


def refusal(container, command=None):
    """The error of a server that rejects its settings."""
    server = container.start_entry_point(command, stderr=subprocess.PIPE, text=True)
    errors = server.communicate(timeout=TIMEOUT)[1]
    assert server.returncode == 2, errors
    return errors


def test_an_open_volume_is_served_only_with_the_variable(images, client, tmp_path):
    image, volume = images["x86_64"], tmp_path / "volume"
    with Host(tmp_path) as host:

        def serve_openly(*request):
            with Container(image, volume, {"QUORATE_INSECURE": "true"}) as container:
                address = host.attach("registry", container)
                server = container.start_entry_point()
                until_success(container.check_health)
                output = host.run(*client, "--endpoints", f"{address}:2379", *request)
                assert terminate(server) == 0
                return output

        serve_openly("put", "greeting", "hello")
        with Container(image, volume) as container:
            assert "--insecure (QUORATE_INSECURE=true)" in refusal(container)
        assert serve_openly("get", "greeting") == "hello\n"
    assert not (volume / "root.pem").exists()


@pytest.mark.parametrize("flag", ["--join=other:2380", "--initial-cluster=default=registry:2380,b=other:2380"])
def test_a_further_member_without_a_token_or_a_ca_is_told_its_choices(flag, images, tmp_path):
    with Container(images["x86_64"], tmp_path / "volume") as container:
        errors = refusal(container, ["serve", "--advertise-peer=registry:2380", flag])
    assert all(choice in errors for choice in ("quorate token create", "--ca-cert-file", "--insecure")), errors


@pytest.mark.parametrize("is_secure", [True, False])
def test_a_member_and_an_edge_node_join_with_the_settings_of_the_image(is_secure, images, tmp_path):
    image = images["x86_64"]
    with Host(tmp_path) as host, contextlib.ExitStack() as stack:

        def start(name, *command):
            variables = {"QUORATE_NAME": name, "QUORATE_ADVERTISE_CLIENT": f"{name}:2379"}
            variables |= {} if is_secure else {"QUORATE_INSECURE": "true"}
            container = stack.enter_context(Container(image, tmp_path / name, variables))
            host.attach(name, container)
            container.start_entry_point(list(command))
            return container

        def join(port, *role):
            target = first.execute("quorate", "token", "create", *role).strip() if is_secure else f"first:{port}"
            return f"--join={target}"

        first = start("first", "serve", "--advertise-peer=first:2380")
        until_success(lambda: first.execute("quorate", "put", "greeting", "hello"))
        second = start("second", "serve", "--advertise-peer=second:2380", join(2380))
        until_success(second.check_health)
        start("edge", "edge", join(2379, "--role=edge"))
        credentials = ["--credentials=/var/lib/quorate/root.pem"] if is_secure else []
        get = ["quorate", "get", "greeting", "--endpoints=edge:2379", *credentials]
        assert until_success(lambda: second.execute(*get)) == "hello\n"

        if not is_secure:
            with Container(image, tmp_path / "unasked") as container:
                host.attach("unasked", container)
                assert "--insecure" in refusal(container, ["edge", join(2379)])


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
