"""Members follow the replica count of their StatefulSet. The test is the kubelet, and a mock serves the count."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from kubernetes_support import kubeconfig
from servers import QUORATE, TIMEOUT, run, until


class Scales(BaseHTTPRequestHandler):
    def log_message(self, *arguments):
        pass

    def do_GET(self):
        status, body = self.server.response
        if not self.path.startswith("/apis/apps/v1/namespaces/infra/statefulsets/q/scale"):
            status, body = 404, {}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


class StatefulSet:
    """Five pods that may run. As in the chart, only the first three are in the list of peers."""

    def __init__(self, servers, directory):
        self.servers, self.api = servers, servers.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Scales))
        threading.Thread(target=self.api.serve_forever, args=[0.02], daemon=True).start()
        servers.callback(self.api.shutdown)
        config = kubeconfig(directory / "kubeconfig", {"server": f"http://127.0.0.1:{self.api.server_port}"}, {})
        self.command = [QUORATE, "sync", "members", "q", "q-data", "--namespace", "infra", "--kubeconfig", config]
        self.pods = [servers.member("serve", "--registry-warm-up", "1s", name=f"q-{number}") for number in range(5)]
        for pod in self.pods:
            pod.command += ["--join-or-bootstrap", ",".join(one.peer for one in self.pods[:3])]
        self.scale(3)
        for pod in self.pods[:3]:
            pod.start()
        self.until_voters(3)

    def scale(self, replicas):
        self.api.response = 200, {"kind": "Scale", "spec": {"replicas": replicas} if replicas else {}}

    def hook(self, pod, **options):
        endpoints = f"{pod.client},{self.pods[0].client}"
        return run(*self.command, "--pre-stop", "--name", pod.name, "--endpoints", endpoints, **options)

    def delete(self, pod):
        self.hook(pod)
        pod.stop()

    def scaler(self):
        return self.servers.spawn("scaler", *self.command, "--endpoints", self.pods[0].client)

    def members(self):
        done = self.pods[0].quorate("member", "list", "--output", "json", check=False)
        return sorted(one["name"] or "" for one in json.loads(done.stdout or "[]"))

    def until_voters(self, count):
        for pod in self.pods[:count]:
            pod.quorate("wait", "--voter", "--timeout", TIMEOUT - 1)
        until(f"there are {count} members", lambda: self.members() == [pod.name for pod in self.pods[:count]])


@pytest.fixture
def group(servers, tmp_path):
    return StatefulSet(servers, tmp_path)


def test_members_join_and_leave_with_their_pods(group):
    pods = group.pods
    pods[0].quorate("put", "key", "kept")
    group.scale(5)
    for pod in pods[3:]:
        pod.start()
    group.until_voters(5)

    # A restart removes nothing.
    group.delete(pods[4])
    assert len(group.members()) == 5
    pods[4].start().wait()

    # A majority of the pods is deleted at once, and only their hooks run.
    group.scale(1)
    with ThreadPoolExecutor() as pool:
        list(pool.map(group.delete, pods[1:]))
    assert group.members() == ["q-0"]
    pods[0].quorate("put", "other", "written")

    group.scaler()
    group.scale(3)
    for pod in pods[1:3]:
        pod.start()
    group.until_voters(3)
    assert "kept" in pods[2].quorate("get", "key").stdout

    # A pod that is down runs no hook.
    pods[2].kill()
    group.scale(2)
    group.until_voters(2)


def test_no_member_is_removed_without_a_valid_count_or_at_the_cost_of_the_quorum(group, servers):
    pods, scaler = group.pods, group.scaler()

    def logged(program, text):
        program.until(f"it logs {text!r}", lambda: text in program.output())

    for response, text in [
        ((200, {"spec": {}}), "no Scale object"),
        ((403, {"message": "forbidden"}), "allow get on statefulsets/scale"),
        ((404, {}), "none of the StatefulSets exists"),
    ]:
        group.api.response = response
        logged(scaler, text)
    assert group.hook(pods[2], check=False).returncode == 7
    group.scale(0)
    logged(scaler, "would remove every voter")
    assert "no member is removed" in group.hook(pods[2]).stderr

    # Without q-2, the quorum would need q-1.
    group.scale(3)
    pods[1].kill()
    until("the others have a quorum", lambda: pods[0].quorate("put", "key", "value", check=False).returncode == 0)
    group.scale(2)
    hook = servers.spawn("hook", *group.command, "--pre-stop", "--name", "q-2", "--endpoints", pods[2].client)
    logged(hook, "would have no quorum; start q-1")
    group.scale(3)
    assert hook.process.wait(TIMEOUT) == 0
    pods[1].start()
    group.until_voters(3)
