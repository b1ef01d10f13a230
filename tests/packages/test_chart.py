"""The Helm chart: its values, its objects on a real API server, and the cluster that its pods form."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml
from archives import AGE_KEYS
from kube_cluster import Kubernetes, Release

pytestmark = pytest.mark.full

VOTERS = ("quorate-0", "quorate-1", "quorate-2")
BACKUP_VOLUME = (
    "extraVolumes[0].name=backups,extraVolumes[0].persistentVolumeClaim.claimName=backups,"
    "extraVolumeMounts[0].name=backups,extraVolumeMounts[0].mountPath=/backups"
)
#: Prints the response to an A query for db.service.quorate, in hexadecimal.
DNS_QUERY = r"""
import socket, sys
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(60)
client.sendto(b"\0\1\0\0\0\1\0\0\0\0\0\0\2db\7service\7quorate\0\0\1\0\1", (sys.argv[1], 8600))
print(client.recv(512).hex())
"""


def extras(name: str) -> dict[str, object]:
    """An environment and a service account that can be told from those of other workloads."""
    return {
        "extraEnv": [{"name": "OWNER", "valueFrom": {"secretKeyRef": {"name": name, "key": "owner"}}}],
        "envFrom": [{"secretRef": {"name": name}}],
        "serviceAccount": {"create": True, "name": name, "annotations": {"role": name}},
    }


EVERY_VALUE = {
    **extras("members"),
    "image": {"repository": "example.test/quorate", "tag": 20261226},
    "imagePullSecrets": [{"name": "pull"}],
    "secure": {"caSecret": "own", "extraNames": ["*.example.test", "192.0.2.1"]},
    "config": {"max-instances": 5000000, "lease-reads": True, "cors": ["http://a.test", "http://b.test"]},
    "extraVolumes": [{"name": "oidc", "secret": {"secretName": "oidc"}}],
    "extraVolumeMounts": [{"name": "oidc", "mountPath": "/etc/quorate"}],
    "autoRepair": True,
    "restore": {
        "from": "s3://ops/quorate",
        "toTime": "2030-01-31 14:05",
        "clusterId": "12e4",
        "identitySecret": "key",
        "bumpRevision": 2000000000,
        "extraArgs": ["--skip-hash-check"],
    },
    "voters": {
        "replicas": 5,
        "config": {"lease-reads": False, "zone": "here"},
        "extraArgs": ["--auto-promote"],
        "extraEnv": [{"name": "OWNER", "value": "voters"}],
        "envFrom": [{"configMapRef": {"name": "voters"}, "prefix": "AWS_"}],
        "storage": {"size": "1Gi", "className": "fast"},
        "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"key": "dedicated", "operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
    },
    "data": {"replicas": 3, "updateStrategy": "OnDelete"},
    "session": {"replicas": 2},
    "resize": {"podAnnotations": {"inject": "false"}},
    "edge": {
        **extras("edge"),
        "enabled": True,
        "tokenSecret": "edge",
        "dns": True,
        "consul": True,
        "allowFrom": [{"podSelector": {}}],
        "config": {"max-sessions": 5000000},
        "extraVolumes": [{"name": "login", "secret": {"secretName": "login"}}],
        "extraVolumeMounts": [{"name": "login", "mountPath": "/etc/quorate"}],
        "nodeSelector": {"disk": "ssd"},
        "affinity": {"nodeAffinity": {}},
    },
    "service": {"type": "NodePort", "annotations": {"a": "1"}},
    "sync": {
        **extras("sync"),
        "extraVolumes": [{"name": "more", "emptyDir": {}}],
        "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
        "enabled": True,
        "cluster": "1",
        "allNamespaces": True,
        "selector": "tier in (a, b), !c",
        "readPods": False,
        "credentialsSecret": "sync",
        "extraArgs": ["--prefer-ipv6"],
        "nodeSelector": {"disk": "ssd"},
        "affinity": {"nodeAffinity": {}},
    },
    "spread": {"zones": "DoNotSchedule"},
    "podAnnotations": {"a": "true"},
    "podLabels": {"b": "2"},
    "priorityClassName": "high",
    "listenHost": "[::]",
}


@pytest.fixture(scope="module")
def chart(artifact):
    return artifact("quorate-chart-*.tgz")


@pytest.fixture(scope="module")
def kubernetes(artifact, tool, tmp_path_factory):
    directory = tmp_path_factory.mktemp("kube")
    with tarfile.open(artifact("quorate-[0-9]*-linux-x86_64.tar.gz")) as archive:
        (server,) = [member for member in archive if member.name.endswith("/bin/quorate")]
        (directory / "quorate").write_bytes(archive.extractfile(server).read())
    (directory / "quorate").chmod(0o755)
    programs = ("helm", "kubectl", "kube-apiserver", "kube-controller-manager", "ip", "nsenter", "openssl", "curl")
    path = os.pathsep.join([*dict.fromkeys(str(Path(tool(name)).parent) for name in programs), os.environ["PATH"]])
    cluster = Kubernetes(directory, directory / "quorate", path)
    try:
        cluster.until((directory / "etc/hosts").exists)
        yield cluster
    finally:
        cluster.close()


@pytest.fixture
def release(kubernetes, chart, request):
    release = Release(kubernetes, chart, re.sub(r"[\W_]", "-", request.node.name[5:30]).strip("-"))
    yield release
    for log in release.logs():
        print(f"--- {log}", *log.read_text().splitlines()[-15:], sep="\n")
    kubernetes.run("helm", "--namespace", release.namespace, "uninstall", "quorate")
    release.until(lambda: not release.pods())


def write_data(release):
    release.quorate("put", "key", "value")
    release.quorate("persistent", "add", "db", "192.0.2.1:5432")


def assert_data(release):
    for pod in release.pods():
        assert release.quorate("get", "key", pod=pod).strip() == "value"
    release.until(lambda: "192.0.2.1:5432" in release.quorate("instances", "db"))


def fewest_ready_during(release, action):
    """Runs an action, and returns the lowest number of ready pods that was seen meanwhile."""
    with ThreadPoolExecutor() as executor:
        running, counts = executor.submit(action), []
        release.until(lambda: counts.append(len(release.ready())) or running.done())
        running.result()
    return min(counts)


def test_the_archive_passes_lint_and_has_the_version_and_licence(chart, tool):
    subprocess.run([tool("helm"), "lint", "--strict", chart], check=True)
    version = chart.name.removeprefix("quorate-chart-").removesuffix(".tgz")
    assert f'image: "quorate:{version}"' in subprocess.check_output([tool("helm"), "template", chart], text=True)
    with tarfile.open(chart) as archive:
        assert "quorate/LICENSE" in archive.getnames()


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ("voters.replicas=2", "/voters/replicas"),
        ("voters.replicas=0", "/voters/replicas"),
        ("replicas=5", "'replicas' not allowed"),
        ("config.initial-cluster=a=b:1", "/config/initial-cluster"),
        ("config.secure=false", "/config/secure"),
        ("config.backup-to=/a", "set voters.config.backup-encrypt-to"),
        ("voters.config.backup-to=/a,config.backup-unencrypted=false", "voters.config.backup-unencrypted=true"),
        ("voters.extraArgs={--backup-to=/a}", "set voters.config.backup-encrypt-to"),
        ("extraEnv[0].name=QUORATE_BACKUP_TO,extraEnv[0].value=/a", "set voters.config.backup-encrypt-to"),
        ("config.backup-to=/a,voters.config.backup-encrypt-to=a,data.replicas=1", "set data.config.backup-encrypt-to"),
        ("secure.enabled=false,secure.caSecret=own", "no effect"),
        ("data.replicas=64,session.replicas=64", "127 or fewer"),
        ("voters.data=false", "no member would hold"),
        ("voters.sessions=false", "no member would serve"),
        ("sync.enabled=true,secure.enabled=false", "sync.cluster is empty"),
        ("sync.enabled=true,sync.cluster=a", "needs sync.credentialsSecret"),
        ("sync.enabled=true,sync.cluster=a,sync.allNamespaces=true,sync.namespaces={a}", "set one"),
        ("sync.cluster=a/b", "/sync/cluster"),
        ("edge.enabled=true", "need edge.tokenSecret"),
        ("edge.enabled=true,edge.tokenSecret=a,secure.enabled=false", "no effect"),
        ("edge.enabled=true,edge.tokenSecret=a,edge.hostPorts=true", "edge.kind=DaemonSet"),
        ("edge.enabled=true,edge.tokenSecret=a,edge.autoscaling.minReplicas=11", "raise maxReplicas"),
        ("edge.enabled=true,edge.tokenSecret=a,edge.resources=null", "requests.cpu"),
        ("edge.config.join=a:1", "/edge/config/join"),
        ("edge.config.listen-dns=a:1", "/edge/config/listen-dns"),
        ("extraEnv.A=b", "/extraEnv"),
        ("extraEnv[0].name=A,extraEnv[0].value=1", "/extraEnv/0/value"),
        ("extraEnv[0].name=QUORATE_NAME", "QUORATE_NAME, which the chart"),
        ("voters.extraEnv[0].name=QUORATE_QUOTA,config.quota=1GiB", "QUORATE_QUOTA, which the chart"),
        ("edge.enabled=true,edge.tokenSecret=a,edge.extraEnv[0].name=POD_IP", "POD_IP, which the chart"),
        ("envFrom[0].secretRef=a", "/envFrom/0/secretRef"),
        ("serviceAccount.annotations.a=b", "without serviceAccount.create"),
        ("sync.enabled=true,sync.cluster=a,sync.serviceAccount.create=false", "needs a service account"),
        ("restore.toRevision=5", "restore.from is empty"),
        ("restore.from=backup.db", "/restore/from"),
        ("restore.from=/a,restore.toTime=10m ago", "/restore/toTime"),
        ("restore.from=/a,restore.toRevision=5,restore.toTime=2030-01-31", "set one"),
        ("restore.from=/a,voters.replicas=1,resize.followReplicas=true", "without asking"),
        ("fullnameOverride=" + "x" * 45, "at most 44"),
    ],
)
def test_values_that_cannot_work_are_rejected(chart, tool, values, error):
    result = subprocess.run([tool("helm"), "template", chart, "--set", values], capture_output=True, text=True)
    assert result.returncode != 0
    assert error in result.stderr


def pod_specs(chart, tool, values):
    """The pod of each StatefulSet and Deployment."""
    rendered = subprocess.check_output([tool("helm"), "template", chart, "--values=-"], input=values, text=True)
    workloads = [found for found in yaml.safe_load_all(rendered) if found["kind"] in ("StatefulSet", "Deployment")]
    return [workload["spec"]["template"]["spec"] for workload in workloads]


@pytest.mark.parametrize(
    "values",
    [
        "config: {backup-to: /a, backup-encrypt-to: [age1a, age1b]}",
        "config: {backup-to: /a, backup-unencrypted: true}",
        "{config: {backup-to: /a}, voters: {extraArgs: [--backup-unencrypted]}}",
        "{config: {backup-to: /a}, extraEnv: [{name: QUORATE_BACKUP_ENCRYPT_TO, valueFrom: {secretKeyRef: {key: a}}}]}",
        "{config: {backup-to: /a}, secure: {enabled: false}}",
    ],
)
def test_backups_that_are_encrypted_declined_or_of_an_open_release_are_accepted(chart, tool, values):
    assert pod_specs(chart, tool, values)


@pytest.mark.parametrize(
    "own", [{}, {"config": {"insecure": True}}, {"extraEnv": [{"name": "QUORATE_INSECURE", "value": "true"}]}]
)
def test_only_the_servers_of_a_plaintext_release_are_insecure(chart, tool, own):
    def settings(values):
        pods = pod_specs(chart, tool, json.dumps(values | {"data": {"replicas": 1}, "session": {"replicas": 1}}))
        environments = [pod["containers"][0]["env"] for pod in pods]
        return [[entry["value"] for entry in env if entry["name"] == "QUORATE_INSECURE"] for env in environments]

    assert settings({"secure": {"enabled": False}, "edge": {"enabled": True, **own}, **own}) == [["true"]] * 4
    assert settings({"edge": {"enabled": True, "tokenSecret": "edge"}}) == [[]] * 4


@pytest.mark.parametrize(
    ("bump", "flags"),
    [
        ("", []),
        ("bumpRevision: null", []),
        ("bumpRevision: 0", ["--bump-revision=0"]),
        ("bumpRevision: 1000000000", ["--bump-revision=1000000000", "--mark-compacted"]),
    ],
)
def test_a_restore_gets_only_an_explicit_bump(chart, tool, bump, flags):
    (pod,) = [pod for pod in pod_specs(chart, tool, f"restore: {{from: /a, {bump}}}") if "initContainers" in pod]
    assert [flag for flag in pod["initContainers"][0]["args"] if re.match("--bump|--mark", flag)] == flags


def test_the_api_server_accepts_every_field(kubernetes, chart):
    validate = ["kubectl", "apply", "--dry-run=server", "--validate=strict", "--filename=-", "--output=json"]
    agents = {"edge": EVERY_VALUE["edge"] | {"kind": "DaemonSet", "hostPorts": True}}
    for values in ({}, agents, EVERY_VALUE):
        rendered = kubernetes.check("helm", "template", "a", chart, "--values=-", stdin=json.dumps(values))
        objects = json.loads(kubernetes.check(*validate, stdin=rendered))["items"]
    assert kubernetes.run(*validate, stdin=rendered.replace("minReadySeconds", "minReadySecond")).returncode != 0

    (voters,) = [one for one in objects if (one["kind"], one["metadata"]["name"]) == ("StatefulSet", "a-quorate")]
    (container,) = voters["spec"]["template"]["spec"]["containers"]
    assert EVERY_VALUE["extraVolumeMounts"][0] in container["volumeMounts"]
    environment = {variable["name"]: variable.get("value") for variable in container["env"]}
    assert container["image"] == "example.test/quorate:20261226"
    assert environment["QUORATE_AUTO_COMPACTION_RETENTION"] == "1h"
    assert environment["QUORATE_MAX_INSTANCES"] == "5000000"
    assert environment["QUORATE_LEASE_READS"] == "false"
    assert environment["QUORATE_CORS"] == "http://a.test,http://b.test"
    (role,) = [one for one in objects if one["kind"] in ("Role", "ClusterRole")]
    assert (role["kind"], [rule["resources"] for rule in role["rules"]]) == ("ClusterRole", [["endpointslices"]])


def test_each_workload_gets_its_own_environment_and_account(chart, tool):
    command = [tool("helm"), "template", "quorate", chart, "--values=-", "--set=resize.followReplicas=true"]
    rendered = subprocess.check_output(command, input=json.dumps(EVERY_VALUE), text=True)
    objects = {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(rendered)}

    def given(kind, name):
        pod = objects[kind, name]["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        variables = [one for one in container.get("env", []) if one["name"] == "OWNER"]
        return pod.get("serviceAccountName"), variables, container.get("envFrom")

    for kind, group, name in [
        ("StatefulSet", "data", "members"),
        ("StatefulSet", "session", "members"),
        ("Deployment", "edge", "edge"),
        ("Deployment", "sync", "sync"),
    ]:
        assert given(kind, f"quorate-{group}") == (name, extras(name)["extraEnv"], extras(name)["envFrom"])
        assert objects["ServiceAccount", name]["metadata"]["annotations"] == {"role": name}
    own = EVERY_VALUE["voters"]
    assert given("StatefulSet", "quorate") == ("members", own["extraEnv"], EVERY_VALUE["envFrom"] + own["envFrom"])
    (restore,) = objects["StatefulSet", "quorate"]["spec"]["template"]["spec"]["initContainers"]
    assert (restore["env"][-1:], restore["envFrom"]) == given("StatefulSet", "quorate")[1:]
    flags = {"--to-time=2030-01-31 14:05", "--cluster-id=12e4", "--bump-revision=2000000000", "--skip-hash-check"}
    assert flags <= set(restore["args"])
    assert given("Deployment", "quorate-scaler") == ("quorate-scaler", [], None)
    assert given("Job", "quorate-resize") == (None, [], None)
    assert objects["Job", "quorate-resize"]["spec"]["template"]["metadata"]["annotations"] == {"inject": "false"}
    (sync,) = objects["Deployment", "quorate-sync"]["spec"]["template"]["spec"]["containers"]
    assert [mount["name"] for mount in sync["volumeMounts"]] == ["more", "credentials"]
    bound = {one["kind"]: [each["name"] for each in one["subjects"]] for one in objects.values() if "subjects" in one}
    assert bound == {"RoleBinding": ["quorate-scaler", "members"], "ClusterRoleBinding": ["sync"]}


def test_an_upgrade_adds_a_service_account_and_a_rollback_removes_it(release):
    release.install("voters.replicas=1")
    members = release.settle(1)
    release.upgrade("serviceAccount.create=true,extraEnv[0].name=AWS_REGION,extraEnv[0].value=eu-west-1")
    assert release.settle(1) == members
    assert release.pods()["quorate-0"]["spec"]["serviceAccountName"] == "quorate"

    release.helm("rollback", "quorate")
    voters = release.kubernetes.api(f"/apis/apps/v1/namespaces/{release.namespace}/statefulsets/quorate")
    assert "serviceAccountName" not in voters["spec"]["template"]["spec"]
    assert release.settle(1) == members


def test_the_first_steps_of_the_manual_start_a_closed_cluster(release, examples):
    values, steps = examples("kubernetes.md", "Install")
    (release.files / "quorate.yaml").write_text(values)
    install, status = steps.splitlines()
    paths = {"dist/quorate-chart-*.tgz": release.chart, "quorate.yaml": release.files / "quorate.yaml"}
    release.helm(*(paths.get(word, word) for word in install.removeprefix("helm ").split()))

    def execute(line):
        pod, command = re.search(r"kubectl exec (\S+) -- ([^>]*)", line).groups()
        return release.execute(pod, *command.split())

    members = execute(status)
    assert all(name in members for name in VOTERS)
    (access,) = examples("kubernetes.md", "Give a service access")
    (release.files / "shop.pem").write_text(execute(access.splitlines()[0]))
    release.quorate("services", credentials="shop.pem")

    ca = release.save_secret("quorate-ca")["tls.crt"]
    for pod in VOTERS:
        put = [release.kubernetes.server, "put", "key", "value", "--endpoints", release.address(pod)]
        assert "requires TLS" in release.kubernetes.run(*put).stderr
        trusting = ["--tls-ca", ca, "--tls-server-name", release.server_name]
        assert "(unauthenticated)" in release.kubernetes.run(*put, *trusting).stderr


def test_a_default_release_is_closed_and_its_notes_give_a_service_access(release):
    notes = release.install("voters.replicas=1")
    release.settle(1)
    write_data(release)
    address = release.address("quorate-0")
    assert "401" in release.curl(address, "/v1/services/db").stderr
    assert release.kubernetes.run("curl", "-f", f"http://{address}/v1/services/db").returncode != 0

    (issue,) = re.findall(r"-- quorate (cert issue .*) >shop.pem", notes)
    (release.files / "shop.pem").write_text(release.quorate(*issue.split()))
    assert "192.0.2.1:5432" in release.quorate("instances", "db", credentials="shop.pem")
    with pytest.raises(AssertionError, match="permission denied"):
        release.quorate("get", "key", credentials="shop.pem")

    with pytest.raises(AssertionError, match="cannot change"):
        release.upgrade("secure.enabled=false")
    rendered = release.helm("template", "quorate", release.chart, "--show-only=templates/ca.yaml")
    assert "immutable" in release.kubernetes.run("kubectl", "apply", "--filename=-", stdin=rendered).stderr
    release.kubernetes.api(f"{release.path}/secrets/quorate-ca", "DELETE")
    with pytest.raises(AssertionError, match="quorate-ca is missing"):
        release.upgrade("config.quota=1GiB")


def test_the_sync_registers_the_pods_of_a_service_with_its_service_account(release, repository):
    release.install("voters.replicas=1")
    release.settle(1)
    guide = (repository / "docs/guides/kubernetes-sync.md").read_text()
    for command in re.findall(r"^quorate ((?:role|user) .*)", guide, re.MULTILINE):
        release.quorate(*shlex.split(command.replace("shop", release.namespace)))
    (release.files / "sync.pem").write_text(release.quorate("cert", "issue", "--for-user=kubernetes-sync", "--out=-"))
    secret = ["create", "secret", "generic", "sync", f"--from-file=credentials.pem={release.files / 'sync.pem'}"]
    release.kubernetes.check("kubectl", "--namespace", release.namespace, *secret)
    values = "sync.enabled=true,sync.cluster=east,sync.credentialsSecret=sync,podLabels.version=v7"
    release.upgrade(values, "--wait")
    release.settle(1)

    def registered():
        rows = json.loads(
            release.quorate("instances", "quorate.client", "--namespace", release.namespace, "--output=json")
        )
        return [(row["address"], row["status"], row["zone"], row["version"]) for row in rows]

    release.until(lambda: registered() == [(release.address("quorate-0"), "up", "a", "v7")])


def connected_edges(release, count):
    """Waits until the edge nodes' Service has this many pods, and the members list exactly those."""

    def listed():
        pods = release.service("quorate-edge")
        edges = json.loads(release.quorate("status", "--output=json"))[0]["cluster"]["edges"]
        assert len(pods) == count and sorted(edge["addresses"][0] for edge in edges) == sorted(pods.values())
        return edges

    return release.until(listed)


def test_edge_nodes_come_and_go_as_a_deployment_and_as_a_daemon_set(release):
    release.install("voters.replicas=1,secure.enabled=false")
    members, pods = release.settle(1), release.uids()
    write_data(release)

    def check(edge):
        address = edge["addresses"][0]
        assert release.kubernetes.check(release.kubernetes.server, "get", "key", "--endpoints", address) == "value\n"
        assert edge["zone"] == "a"
        return address.removesuffix(":2379")

    release.upgrade("edge.enabled=true")
    # No autoscaler runs here, so kubectl changes the count as one would.
    for count in (3, 1):
        scale = ["scale", "deployment/quorate-edge", f"--replicas={count}"]
        release.kubernetes.check("kubectl", "--namespace", release.namespace, *scale)
        for edge in connected_edges(release, count):
            assert edge["takes_clients"] and edge["name"].startswith("quorate-edge-")
            check(edge)
    assert set(release.service()) == set(release.service("quorate-headless")) == {"quorate-0"}

    # The stand-in runs these pods on the node a.
    placement = r"edge.nodeSelector.topology\.kubernetes\.io/zone=a,edge.tolerations[0].operator=Exists"
    release.upgrade(f"edge.kind=DaemonSet,edge.consul=true,edge.dns=true,{placement}")
    (edge,) = release.until(lambda: [one for one in connected_edges(release, 1) if one["name"] == "a"])
    assert not edge["takes_clients"]
    host = check(edge)
    assert "192.0.2.1" in release.kubernetes.check("curl", "-fsS", f"http://{host}:8500/v1/catalog/service/db")
    assert release.kubernetes.check(sys.executable, "-c", DNS_QUERY, host).strip().endswith("c0000201")
    assert (release.settle(1), release.uids()) == (members, pods)


def test_edge_nodes_join_a_secure_release_as_the_manual_says(release, repository):
    release.install("voters.replicas=1")
    release.settle(1)
    write_data(release)
    manual = (repository / "docs/operations/kubernetes.md").read_text()
    (create,) = re.findall(r"-- quorate (token create --role edge[^|\\]*)", manual)
    secret = ["create", "secret", "generic", "edge", "--from-file=token=/dev/stdin"]
    token = release.quorate(*shlex.split(create.replace("default", release.namespace)))
    release.kubernetes.check("kubectl", "--namespace", release.namespace, *secret, stdin=token)
    release.upgrade("edge.enabled=true,edge.tokenSecret=edge,edge.autoscaling.enabled=false")
    for edge in connected_edges(release, 2):
        # Referred clients verify the pod's address, and the others the Service's name.
        for name in (edge["addresses"][0].removesuffix(":2379"), f"quorate-edge.{release.namespace}.svc"):
            flags = ["--endpoints", edge["addresses"][0], "--credentials", release.files / "root.pem"]
            command = [release.kubernetes.server, "instances", "db", *flags, "--tls-server-name", name]
            assert "192.0.2.1:5432" in release.kubernetes.check(*command)


def test_own_ca_and_the_service_monitor(release):
    kubectl = ["kubectl", "--namespace", release.namespace]
    cert, key = release.files / "own.crt", release.files / "own.key"
    create = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=own -days 365"
    release.kubernetes.check(*create.split(), "-keyout", key, "-out", cert)
    release.kubernetes.check(*kubectl, "create", "secret", "tls", "own", "--cert", cert, "--key", key)
    release.install("voters.replicas=1,secure.caSecret=own,secure.extraNames={registry.example.test}")
    release.settle(1)
    release.upgrade("session.replicas=1")
    release.settle(1, session=1)
    write_data(release)
    assert release.kubernetes.api(f"{release.path}/secrets/quorate-ca") is None
    release.server_name = "registry.example.test"
    assert_data(release)

    # The Prometheus Operator does not run here, so curl scrapes as the ServiceMonitor says.
    values = "serviceMonitor.enabled=true,serviceMonitor.credentialsSecret=scraper,secure.caSecret=own"
    only = "--show-only=templates/servicemonitor.yaml"
    rendered = release.helm("template", "quorate", release.chart, "--set", values, only)
    as_json = ["label", "--local", "--filename=-", "--output=json", "read=true"]
    monitor = json.loads(release.kubernetes.check(*kubectl, *as_json, stdin=rendered))["spec"]
    labels = ",".join(f"{name}={value}" for name, value in monitor["selector"]["matchLabels"].items())
    (service,) = release.kubernetes.api(f"{release.path}/services?labelSelector={labels}")["items"]
    (endpoint,) = monitor["endpoints"]
    assert service["spec"]["publishNotReadyAddresses"]
    assert {port["name"]: port["port"] for port in service["spec"]["ports"]}[endpoint["port"]] == 2379
    assert endpoint["scheme"] == "https"
    (release.files / "scraper.pem").write_text(release.quorate("cert", "issue", "--service=prometheus", "--out=-"))
    from_file = f"--from-file=credentials.pem={release.files / 'scraper.pem'}"
    release.kubernetes.check(*kubectl, "create", "secret", "generic", "scraper", from_file)
    tls = endpoint["tlsConfig"]
    release.server_name = tls["serverName"]
    ca, cert, key = (
        release.save_secret(entry["name"])[entry["key"]]
        for entry in (tls["ca"]["secret"], tls["cert"]["secret"], tls["keySecret"])
    )

    def scrape(pod, *flags):
        return release.curl(release.address(pod), endpoint["path"], "--cacert", ca, *flags).stdout

    assert all("quorate_raft_has_leader 1" in scrape(pod) for pod in release.pods())
    release.until(lambda: 'service_name="db"' in scrape("quorate-0", "--cert", cert, "--key", key))
    assert 'service_name="db"' not in scrape("quorate-0")


def test_plaintext_is_available_and_stays(release):
    assert "without TLS" in release.install("voters.replicas=3,secure.enabled=false")
    release.settle(3)
    write_data(release)
    with pytest.raises(AssertionError, match="cannot change"):
        release.upgrade("secure.enabled=true")
    release.upgrade("voters.replicas=1")
    release.settle(1)
    assert_data(release)


def test_scaling_joins_and_removes_members_and_keeps_the_data(release):
    release.install("voters.replicas=1")
    first = release.settle(1)
    write_data(release)
    first_pod = release.uids()
    seen = set(first.values())
    # The second 3 starts on the volumes of removed members.
    for count in (3, 5, 3, 1, 3):
        before = release.members()
        release.upgrade(f"voters.replicas={count}")
        members = release.settle(count)
        assert all(members[name] == before[name] for name in members.keys() & before.keys())
        assert not seen & {members[name] for name in members.keys() - before.keys()}
        seen |= set(members.values())
        assert_data(release)
    assert "drain member" in release.quorate("audit")

    # The revision before had one voter, so this is a scale-down too.
    release.helm("rollback", "quorate")
    assert release.settle(1) == first
    assert release.uids() == first_pod
    assert_data(release)


def test_node_groups_take_over_slots_and_clients(release):
    release.install("voters.replicas=1,voters.data=false,voters.sessions=false,data.replicas=2,session.replicas=1")
    release.settle(1, data=2, session=1)
    write_data(release)
    assert set(release.service()) == {"quorate-session-0"}
    holds = {name: (row["holds"], row["zone"]) for name, row in release.rows("slots", "--wait").items() if row["holds"]}
    assert holds == {"quorate-data-0": (1024, "a"), "quorate-data-1": (1024, "b")}

    # A drain that cannot finish removes nothing. Whether it starts depends on when the failure is detected.
    members = release.members()
    release.fault("down", "quorate-data-0")
    with pytest.raises(AssertionError, match="pre-upgrade hooks failed"):
        release.upgrade("data.replicas=1,resize.timeoutSeconds=5")
    release.fault("", "quorate-data-0")
    assert release.settle(1, data=2, session=1) == members

    # An upgrade with the old counts cancels a drain.
    release.until(lambda: release.rows("slots")["quorate-data-0"]["holds"] == 1024)
    release.quorate("slots", "drain", "quorate-data-1")
    assert release.rows("slots")["quorate-data-1"]["state"] in ("draining", "drained")
    release.upgrade("data.replicas=2")
    assert release.rows("slots", "--wait")["quorate-data-1"]["state"] == "up"

    release.upgrade("data.replicas=1,session.replicas=2")
    members = release.settle(1, data=1, session=2)
    assert_data(release)

    # The voter takes no slots until it has restarted, which is after the Job.
    with pytest.raises(AssertionError, match="pre-upgrade hooks failed"):
        release.upgrade("voters.data=true,data.replicas=0")
    assert "every data node" in "".join(log.read_text() for log in release.logs("quorate-resize-*"))
    assert release.settle(1, data=1, session=2) == members

    release.upgrade("voters.data=true,voters.sessions=true")
    release.settle(1, data=1, session=2)
    release.upgrade("data.replicas=0,session.replicas=0")
    release.settle(1)
    assert_data(release)


def test_restarts_keep_the_members_and_the_quorum(release):
    release.install("voters.replicas=3")
    members = release.settle(3)
    write_data(release)

    def roll(change):
        before = release.uids()
        assert fewest_ready_during(release, lambda: (change(), release.settle(3))) == 2
        assert not set(before.values()) & set(release.uids().values())
        assert release.members() == members

    roll(lambda: release.upgrade("config.quota=1GiB"))
    roll(lambda: release.helm("rollback", "quorate"))

    release.fault("down", "quorate-0")
    budget = f"/apis/policy/v1/namespaces/{release.namespace}/poddisruptionbudgets/quorate"
    release.until(lambda: release.kubernetes.api(budget)["status"]["currentHealthy"] == 2)
    assert not release.evict("quorate-1")
    with pytest.raises(AssertionError, match="would lose the quorum"):
        release.upgrade("config.quota=2GiB")
    release.upgrade("service.annotations.a=b")
    release.upgrade("config.quota=2GiB,voters.updateStrategy=OnDelete")
    release.delete("quorate-0")
    release.fault("", "quorate-0")
    release.until(lambda: release.evict("quorate-1"))
    release.until(lambda: len(release.ready()) == 3)
    release.upgrade("voters.updateStrategy=RollingUpdate")
    assert release.settle(3) == members

    release.delete(*VOTERS)
    assert release.settle(3) == members
    release.helm("uninstall", "quorate")
    release.until(lambda: not release.pods())
    release.install("voters.replicas=3")
    assert release.settle(3) == members
    assert_data(release)


def test_a_rolling_update_waits_for_a_pod_that_cannot_catch_up(release):
    release.install("voters.replicas=3")
    members, before = release.settle(3), release.uids()
    release.fault("isolated", "quorate-2")
    release.upgrade("config.quota=1GiB")
    release.until(lambda: release.uids().get("quorate-2", before["quorate-2"]) != before["quorate-2"])
    # Readiness alone would let the update continue.
    release.until(lambda: release.curl(release.address("quorate-2"), "/readyz/registry").returncode == 0)
    release.until_logged("quorate-2", "startupProbe failed", times=2)
    assert release.ready() == {"quorate-0", "quorate-1"}
    assert release.uids()["quorate-1"] == before["quorate-1"]
    release.quorate("put", "key", "value")

    release.fault("", "quorate-2")
    release.helm("rollback", "quorate")
    assert release.settle(3) == members
    assert release.uids()["quorate-1"] == before["quorate-1"]


def test_discovery_survives_a_lost_quorum_and_the_cluster_recovers(release):
    release.install("voters.replicas=3,session.replicas=1")
    release.settle(3, session=1)
    write_data(release)
    assert_data(release)

    # A member records that an entry is committed with a later write, and without a quorum it applies no others.
    for _ in range(2):
        release.quorate("put", "later", "write", pod="quorate-0")

    # A power cut, after which one voter returns. The session pod is even replaced.
    release.fault("down", *VOTERS, "quorate-session-0")
    release.fault("", "quorate-0", "quorate-session-0")
    release.delete("quorate-session-0")
    release.until(lambda: set(release.service()) == {"quorate-0", "quorate-session-0"})
    for address in release.service().values():
        assert "503" in release.curl(address, "/readyz").stderr
    release.until(lambda: "192.0.2.1:5432" in release.quorate("instances", "db"))

    # Without a quorum, an upgrade passes unless it must remove members.
    release.upgrade("service.annotations.a=b")
    with pytest.raises(AssertionError, match="pre-upgrade hooks failed"):
        release.upgrade("voters.replicas=1,resize.timeoutSeconds=8")
    assert len(release.pods()) == 4

    # The procedure in docs/operations/kubernetes.md.
    release.upgrade("voters.replicas=1,session.replicas=0", "--no-hooks")
    release.until(lambda: set(release.pods()) == {"quorate-0"})
    release.upgrade("voters.extraArgs={--force-new-cluster}", "--no-hooks")
    release.settle(1)
    claims = ["data-quorate-1", "data-quorate-2", "data-quorate-session-0"]
    release.kubernetes.check("kubectl", "--namespace", release.namespace, "delete", "pvc", *claims)
    release.fault("", *VOTERS)
    release.upgrade("voters.replicas=3,session.replicas=1,minReadySeconds=0", "--reset-values")
    release.settle(3, session=1)
    assert_data(release)


def test_a_lost_volume_starts_no_second_cluster(release):
    release.install("voters.replicas=1")
    release.settle(1)
    write_data(release)
    release.upgrade("voters.replicas=3")
    members = release.settle(3)

    # The pod that bootstrapped the cluster, and at a time when no other can object.
    release.fault("down", "quorate-1", "quorate-2")
    release.delete("quorate-0", volumes=True)
    release.until_logged("quorate-0", "startupProbe failed", times=2)
    assert not release.ready()
    release.fault("", "quorate-1", "quorate-2")
    release.until(lambda: release.ready() == {"quorate-1", "quorate-2"})
    release.until(lambda: "quorate member remove" in release.logs("quorate-0")[0].read_text())
    assert release.until(release.members) == members

    release.quorate("member", "remove", "quorate-0")
    assert release.settle(3)["quorate-0"] != members["quorate-0"]
    assert_data(release)


def test_auto_repair_replaces_a_member_whose_files_are_gone_or_damaged(release: Release) -> None:
    release.install("voters.replicas=3,autoRepair=true")
    members = release.settle(3)
    write_data(release)
    release.delete("quorate-0", volumes=True)
    members = assert_replaced(release, members, "quorate-0")

    release.fault("down", "quorate-1")
    volume = release.volume("data-quorate-1", "data")
    for file in (volume / "store").iterdir():
        file.write_bytes(b"damage" * 1000)
    release.fault("", "quorate-1")
    assert_replaced(release, members, "quorate-1")
    assert any((volume / "damaged").iterdir())
    assert_data(release)


def assert_replaced(release: Release, before: dict[str, str], pod: str) -> dict[str, str]:
    """Checks that only this pod's member has a new ID, and returns the members."""
    after: dict[str, str] = release.settle(len(before))
    assert {name for name in before if before[name] != after[name]} == {pod}
    return after


def create_backup_volume(release: Release) -> Path:
    """Creates the claim that BACKUP_VOLUME mounts, and returns its directory."""
    spec = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {"name": "backups"}, "spec": spec}
    release.kubernetes.api(f"{release.path}/persistentvolumeclaims", "POST", claim)
    directory = release.volume("backups", "backups")
    directory.mkdir()
    return directory


def lose_cluster(release: Release) -> None:
    release.helm("uninstall", "quorate")
    release.until(lambda: not release.pods())
    release.kubectl("delete", "pvc", "-l", "app.kubernetes.io/instance=quorate")


def revision(release: Release) -> int:
    return max(int(row["revision"]) for row in json.loads(release.quorate("status", "--output=json")))


def test_encrypted_backups_restore_once_and_the_values_may_stay(release: Release) -> None:
    backups = create_backup_volume(release)
    public, private = next(iter(AGE_KEYS.items()))
    schedule = f"config.backup-to=/backups,config.backup-log-interval=1s,config.backup-encrypt-to={public}"
    release.install(f"voters.replicas=1,{BACKUP_VOLUME},{schedule}")
    release.settle(1)
    release.until(lambda: list(backups.glob("*.db")))
    write_data(release)
    target = revision(release)
    release.quorate("put", "key", "mistake")
    listing = [release.kubernetes.server, "snapshot", "list", backups, "--output=json"]
    release.until(lambda: json.loads(release.kubernetes.check(*listing))[-1]["last_revision"] > target)
    lose_cluster(release)

    # Without the key, no cluster begins.
    lost_at_us = time.time_ns() // 1000
    restore = f"restore.from=/backups,restore.toRevision={target},restore.identitySecret=key"
    release.install(f"voters.replicas=3,autoRepair=true,{BACKUP_VOLUME},{restore}")
    release.until_logged("quorate-0", "cannot use --identity", times=2)
    assert not release.ready()
    release.kubectl("create", "secret", "generic", "key", f"--from-literal=backup.key={private}")
    members = release.settle(3)
    assert_data(release)
    assert revision(release) >= lost_at_us
    release.quorate("put", "later", "write")

    # The first pod loses its volume at a time when no other can object.
    release.fault("down", "quorate-1", "quorate-2")
    log = release.logs("quorate-0")[0]
    log.write_text("")
    release.delete("quorate-0", volumes=True)
    release.until(lambda: "a restore needs every listed server" in log.read_text())
    release.fault("", "quorate-1", "quorate-2")
    members = assert_replaced(release, members, "quorate-0")

    release.kubectl("delete", "secret", "key")
    release.delete(*VOTERS)
    assert release.settle(3) == members
    assert [release.quorate("get", "later", pod=pod) for pod in VOTERS] == ["write\n"] * 3


@pytest.mark.parametrize("secure", ["true", "false"])
def test_snapshot_restore(release: Release, secure: str) -> None:
    backups = create_backup_volume(release)
    release.install(f"voters.replicas=1,secure.enabled={secure}")
    release.settle(1)
    write_data(release)
    release.quorate("resize", "quorate=1", "--from=quorate=3")
    release.quorate("snapshot", "save", backups / "whole.db")
    (backups / "cut.db").write_bytes((backups / "whole.db").read_bytes()[:-1])
    lose_cluster(release)
    release.kubectl("delete", "secret", "quorate-ca", "--ignore-not-found")
    (release.files / "root.pem").unlink(missing_ok=True)

    values = f"voters.replicas=3,session.replicas=1,secure.enabled={secure},{BACKUP_VOLUME}"
    release.install(f"{values},restore.from=/backups/cut.db")
    release.until_logged("quorate-0", "the container exited with 5", times=2)
    assert not release.ready()
    lose_cluster(release)
    release.install(f"{values},restore.from=/backups/whole.db")

    # The snapshot has the size to which its cluster had shrunk, until an upgrade records the new one.
    release.until(lambda: "was resized to 1" in release.logs("quorate-1")[0].read_text())
    release.upgrade("voters.replicas=3")
    members = release.settle(3, session=1)
    release.upgrade("restore.from=")
    assert release.settle(3, session=1) == members
    assert "initContainers" not in release.pods()["quorate-0"]["spec"]
    assert_data(release)


def test_a_restored_release_never_starts_empty(release: Release) -> None:
    backups = create_backup_volume(release)
    release.install("voters.replicas=1")
    members = release.settle(1)
    write_data(release)
    release.quorate("snapshot", "save", backups / "backup.db")
    release.upgrade(f"{BACKUP_VOLUME},restore.from=/backups/backup.db")
    assert release.settle(1) == members

    # A container restarts without the pod's init containers.
    release.fault("down", "quorate-0")
    shutil.rmtree(release.volume("data-quorate-0", "data"))
    release.fault("", "quorate-0")
    release.until(lambda: "no member responds" in release.logs("quorate-0")[0].read_text())
    assert not release.ready()
    release.delete("quorate-0")
    assert_replaced(release, members, "quorate-0")
    assert_data(release)
