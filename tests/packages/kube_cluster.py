"""A Kubernetes cluster in private namespaces: the real API server and controllers, Quorate as their etcd, and the
stand-in of kubelet.py. Everything in it ends with the first process of its PID namespace."""

import base64
import contextlib
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import kubelet
from servers import until

TIMEOUT = 240
TOKEN = "test-token"
START = f"""
mount -t tmpfs none /run
ip link set lo up
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add 10.0.0.1/16 dev pods
ip link set pods up
openssl genrsa -out accounts.key 2048
echo {TOKEN},admin,admin,system:masters >tokens.csv
root/usr/bin/quorate serve --data-dir etcd 2>etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.0.0.1 --authorization-mode RBAC \\
  --cert-dir certificates --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/16 \\
  --service-account-issuer test --service-account-key-file accounts.key \\
  --service-account-signing-key-file accounts.key --feature-gates PodTopologyLabelsAdmission=true 2>api.log &
until curl -skfo /dev/null -H 'Authorization: Bearer {TOKEN}' https://127.0.0.1:6443/readyz; do
  kill -0 $! && sleep 0.5 || exit
done
kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 2>controllers.log \\
  --controllers statefulset,job,endpointslice,disruption,garbagecollector,serviceaccount,pvc-protection \\
  --controllers deployment,replicaset,daemonset &
kubectl proxy --unix-socket api.sock &
until [ -S api.sock ]; do sleep 0.1; done
exec "$@"
"""
KUBECONFIG = {
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
    "users": [{"name": "test", "user": {"token": TOKEN}}],
    "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    "current-context": "test",
}


class Kubernetes:
    def __init__(self, directory, server, path):
        self.directory = directory
        for name in ("etc", "faults", "logs", "volumes", "root/etc", "root/proc", "root/usr/bin"):
            (directory / name).mkdir(parents=True)
        self.server = shutil.copy(server, directory / "root/usr/bin/quorate")
        for library in re.findall(r"\s(/\S+)", subprocess.check_output(["ldd", server], text=True)):
            copy = directory / "root" / library.lstrip("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, copy)
        (directory / "etc/nsswitch.conf").write_text("hosts: files\n")
        (directory / "kubeconfig").write_text(json.dumps(KUBECONFIG))
        self.environment = {"PATH": path, "HOME": str(directory), "KUBECONFIG": str(directory / "kubeconfig")}
        unshare = ["unshare", "--map-root-user", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
        with (directory / "node.log").open("w") as log:
            self.process = subprocess.Popen(
                [*unshare, "sh", "-ec", START, "start", sys.executable, kubelet.__file__, directory],
                cwd=directory,
                env=self.environment,
                stdout=log,
                stderr=log,
            )

    def close(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory / "volumes", ignore_errors=True)

    def api(self, path, method="GET", body=None):
        return kubelet.api(self.directory, path, method, body)

    def run(self, *command, stdin=None):
        """Runs a command on the cluster's network."""
        enter = ["nsenter", f"--target={self.process.pid}", "--user", "--net", "--preserve-credentials"]
        return subprocess.run(
            [*enter, *command], env=self.environment, input=stdin, capture_output=True, text=True, timeout=2 * TIMEOUT
        )

    def check(self, *command, stdin=None):
        result = self.run(*command, stdin=stdin)
        assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
        return result.stdout

    def until(self, condition):
        """Waits until a function returns something true instead of failing an assertion, and returns that."""

        def checked():
            if self.process.poll() is not None:
                raise RuntimeError((self.directory / "node.log").read_text())
            return condition()

        return until(f"{condition} holds", checked, TIMEOUT, ignoring=AssertionError)


class Release:
    """The chart, as the release `quorate` in a namespace that enforces the restricted Pod Security Standard."""

    def __init__(self, kubernetes, chart, namespace):
        self.kubernetes, self.chart, self.namespace = kubernetes, chart, namespace
        self.until = kubernetes.until
        self.files = kubernetes.directory / namespace
        self.files.mkdir()
        self.server_name = f"quorate.{namespace}.svc"
        self.path = f"/api/v1/namespaces/{namespace}"
        metadata = {"name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
        kubernetes.api("/api/v1/namespaces", "POST", {"metadata": metadata})
        self.until(lambda: kubernetes.api(f"{self.path}/serviceaccounts/default"))

    def helm(self, *arguments):
        return self.kubernetes.check("helm", "--namespace", self.namespace, *arguments)

    def kubectl(self, *arguments: str) -> None:
        self.kubernetes.check("kubectl", "--namespace", self.namespace, *arguments)

    def volume(self, claim: str, name: str) -> Path:
        """The directory of a claim that pods mount under this name."""
        owner = self.kubernetes.api(f"{self.path}/persistentvolumeclaims/{claim}")["metadata"]
        return kubelet.volume_path(self.kubernetes.directory, owner["uid"], name)

    def install(self, values, *flags):
        """Returns Helm's output. With a CA, client commands then use a root credential that it has issued."""
        output = self.helm("install", "quorate", self.chart, "--set", f"minReadySeconds=0,{values}", *flags)
        secure = json.loads(self.helm("get", "values", "quorate", "--all", "--output=json"))["secure"]
        if secure["enabled"] and not (self.files / "root.pem").exists():
            ca = self.save_secret(secure["caSecret"] or "quorate-ca")
            flags = ["--ca-cert-file", ca["tls.crt"], "--ca-key-file", ca["tls.key"], "--out", self.files / "root.pem"]
            self.kubernetes.check(self.kubernetes.server, "cert", "root", *flags)
        return output

    def save_secret(self, name):
        """Writes each entry of a Secret to a file, and returns their paths."""
        data = self.kubernetes.api(f"{self.path}/secrets/{name}")["data"]
        for key, value in data.items():
            (self.files / key).write_bytes(base64.b64decode(value))
        return {key: self.files / key for key in data}

    def upgrade(self, values, *flags):
        self.helm("upgrade", "quorate", self.chart, "--reuse-values", "--set", values, *flags)

    def pods(self):
        found = self.kubernetes.api(f"{self.path}/pods?labelSelector=quorate/member")["items"]
        return {pod["metadata"]["name"]: pod for pod in found}

    def uids(self):
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def ready(self):
        return {
            name
            for name, pod in self.pods().items()
            if "deletionTimestamp" not in pod["metadata"]
            and any(one["type"] == "Ready" and one["status"] == "True" for one in pod["status"].get("conditions", []))
        }

    def address(self, pod):
        return self.until(lambda: self.pods().get(pod, {}).get("status", {}).get("podIP")) + ":2379"

    def service(self, name="quorate"):
        """The address of each pod that a Service routes to; by default, the one for clients."""
        slices = f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"
        return {
            endpoint["targetRef"]["name"]: f"{endpoint['addresses'][0]}:2379"
            for found in self.kubernetes.api(f"{slices}?labelSelector=kubernetes.io/service-name={name}")["items"]
            for endpoint in found["endpoints"] or []
            if endpoint["conditions"]["ready"]
        }

    def curl(self, address, path, *flags):
        """Requests a path without credentials, and verifies that the member's certificate has the Service's name."""
        tls = ["--cacert", self.files / "tls.crt", "--connect-to", f"::{address}"]
        return self.kubernetes.run("curl", "-fsSm5", *tls, *flags, f"https://{self.server_name}{path}")

    def quorate(self, *arguments, pod=None, credentials="root.pem"):
        """Runs a client command against a pod, or else the client Service."""
        endpoints = self.address(pod) if pod else ",".join(self.until(self.service).values())
        flags = ["--endpoints", endpoints, "--request-timeout", "30"]
        if (self.files / credentials).exists():
            flags += ["--credentials", self.files / credentials, "--tls-server-name", self.server_name]
        return self.kubernetes.check(self.kubernetes.server, *arguments, *flags)

    def execute(self, pod: str, *command: str) -> str:
        """Runs a command as `kubectl exec` does: in the namespaces, the root and the environment of a pod's server."""
        address = f"://{pod}.quorate-headless.{self.namespace}.".encode()
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                is_own = (process / "exe").samefile(self.kubernetes.server)
                is_server = is_own and (process / "cmdline").read_bytes().startswith(b"/usr/bin/quorate\0serve")
                if is_server and address in (variables := (process / "environ").read_bytes()):
                    break
        else:
            raise AssertionError(f"{pod} runs no server")
        environment = dict(entry.split("=", 1) for entry in variables.decode().split("\0") if entry)
        enter = [
            "nsenter",
            f"--target={process.name}",
            "--user",
            "--net",
            "--mount",
            "--root",
            "--preserve-credentials",
        ]
        return subprocess.check_output([*enter, *command], env=environment, text=True, timeout=TIMEOUT)

    def rows(self, *arguments):
        return {row["name"]: row for row in json.loads(self.quorate(*arguments, "--output", "json"))}

    def members(self):
        return {name: row["id"] for name, row in self.rows("member", "list").items()}

    def settle(self, voters, data=0, session=0):
        """Waits until exactly these pods exist, are ready and are members, and returns the members' IDs."""
        voting = {f"quorate-{number}" for number in range(voters)}
        names = voting | {f"quorate-data-{number}" for number in range(data)}
        names |= {f"quorate-session-{number}" for number in range(session)}

        def settled():
            pods, ready = set(self.pods()), self.ready()
            assert pods == ready == names, f"pods {pods}, ready {ready}"
            assert self.is_rolled_out(), "the rolling update has not finished"
            members = self.rows("member", "list")
            assert set(members) == names, members
            assert {name for name, row in members.items() if row["role"] != "learner"} == voting, members
            return {name: row["id"] for name, row in members.items()}

        return self.until(settled)

    def is_rolled_out(self):
        found = self.kubernetes.api(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets")["items"]
        return all(
            one["status"].get("observedGeneration") == one["metadata"]["generation"]
            and one["status"].get("updatedReplicas") == one["status"].get("readyReplicas") == one["spec"]["replicas"]
            for one in found
        )

    def delete(self, *pods, volumes=False):
        """Deletes pods, and waits for their successors."""
        before = self.uids()
        for pod in pods:
            if volumes:
                self.kubernetes.api(f"{self.path}/persistentvolumeclaims/data-{pod}", "DELETE")
            self.kubernetes.api(f"{self.path}/pods/{pod}", "DELETE")
        self.until(lambda: all(self.uids().get(pod, before[pod]) != before[pod] for pod in pods))

    def evict(self, pod):
        """Whether the disruption budget allows the eviction."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        try:
            return bool(self.kubernetes.api(f"{self.path}/pods/{pod}/eviction", "POST", eviction))
        except OSError as error:
            if "disruption budget" in str(error):
                return False
            raise

    def fault(self, kind, *pods):
        """Injects a fault of kubelet.py, or ends it with an empty `kind`."""
        for pod in pods:
            (self.kubernetes.directory / "faults" / f"{self.namespace}.{pod}").write_text(kind)
        if kind == "down":
            self.until(lambda: not self.ready() & set(pods))

    def logs(self, pod="*"):
        return sorted(Path(self.kubernetes.directory, "logs").glob(f"{self.namespace}.{pod}"))

    def until_logged(self, pod, text, times=1):
        """Waits for more occurrences of a text than the pod's log has now."""

        def count():
            return sum(log.read_text().count(text) for log in self.logs(pod))

        before = count()
        self.until(lambda: count() >= before + times)
