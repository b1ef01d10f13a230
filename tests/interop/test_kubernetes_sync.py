"""`quorate sync kubernetes` reads a real kube-apiserver, with the guide's values and the chart's flags and roles."""

import json
import re
import shlex
import shutil
import signal

from kubernetes_support import Sync, endpoint, endpoint_slice, expect, instances, kubeconfig, pod
from servers import ROOT, TOOLS, fetch, run, until
from test_kube_apiserver import HEADERS, ApiServer, tls

__all__ = ["tls"]

GUIDE = (ROOT / "docs/guides/kubernetes-sync.md").read_text()
SELECTED = {"quorate/sync": "true"}
GROUPS = {
    "Deployment": "apis/apps/v1",
    "EndpointSlice": "apis/discovery.k8s.io/v1",
    "Role": "apis/rbac.authorization.k8s.io/v1",
    "RoleBinding": "apis/rbac.authorization.k8s.io/v1",
}


def collection(kind, namespace):
    return f"/{GROUPS.get(kind, 'api/v1')}/namespaces/{namespace}/{kind.lower()}s"


def put(api, *objects):
    for one in objects:
        path = collection(one["kind"], one["metadata"]["namespace"])
        status, body = api.call("POST", path, one)
        if status == 409:
            status, body = api.call("PUT", f"{path}/{one['metadata']['name']}", one)
        assert status in (200, 201), body


def install(api):
    """Creates the chart's objects for the sync, and returns its container's flags."""
    (values,) = re.findall(r"```yaml\n(.*?)```", GUIDE, re.DOTALL)
    only = [f"--show-only=templates/{name}.yaml" for name in ("sync-rbac", "sync")]
    helm = [TOOLS / "helm/bin/helm", "template", "quorate", ROOT / "deploy/helm/quorate", "--namespace=default"]
    rendered = run(*helm, "--values=-", *only, stdin=values, env={"KUBECONFIG": "/dev/null"}).stdout
    created = {}
    for text in filter(str.strip, rendered.split("---\n")):
        kind, namespace = (re.search(rf'^ *{key}: "?(\w+)', text, re.MULTILINE)[1] for key in ("kind", "namespace"))
        headers = HEADERS | {"Content-Type": "application/yaml"}
        url = f"{api.url}{collection(kind, namespace)}?fieldValidation=Strict"
        status, body = fetch(url, text, "POST", headers, api.tls)
        assert status == 201, body
        created[kind] = json.loads(body)
    (container,) = created["Deployment"]["spec"]["template"]["spec"]["containers"]
    return [flag for flag in container["args"][2:] if not re.match("--(endpoints|metrics-listen|credentials)", flag)]


def issue_token(api, file):
    status, body = api.call("POST", f"{collection('ServiceAccount', 'default')}/quorate-sync/token", {"spec": {}})
    assert status == 201, body
    file.write_text(body["status"]["token"])


def test_slices_appear_and_outlast_restarts_of_both_sides(servers, tls):
    flags = ["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=ca.crt", "--client-cert-auth"]
    storage = servers.cluster("quorate-etcd", 1, *flags, "--watch-progress-notify-interval=5s", context=tls)
    api = ApiServer(servers, storage, tls, "--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount")
    api.wait()
    assert api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})[0] == 201
    flags = [*install(api), "--ttl=100"]
    token = servers.directory / "token"
    issue_token(api, token)
    cluster = {"server": api.url, "certificate-authority": "ca.crt"}
    config = kubeconfig(servers.directory / "kubeconfig", cluster, {"tokenFile": "token"})

    def web(*endpoints, labels=SELECTED):
        return endpoint_slice("shop", "web", *endpoints, ports={"http": 8080, "metrics": 9090}, labels=labels)

    # More than a page.
    put(api, *(endpoint_slice("shop", f"s{number}", endpoint(1), labels=SELECTED) for number in range(260)))
    put(api, pod("shop", "a", {"app.kubernetes.io/version": "v1", "lane": "blue"}), web(endpoint(1, "a", "z1")))
    put(api, endpoint_slice("shop", "hidden", endpoint(9)))
    server = servers.start("serve")
    first = Sync(servers, server, config, *flags).until_synced()
    assert first.metric("instances") == 262
    (one,) = expect(server, "shop", "web", 1).values()
    assert (one["address"], one["zone"], one["version"]) == ("192.0.2.1:8080", "z1", "v1")
    assert one["metadata"]["lane"] == "blue"

    put(api, pod("shop", "b", {"version": "v2"}), web(endpoint(1, "a", terminating=True), endpoint(2, "b", ready=True)))
    assert expect(server, "shop", "web.metrics", 1, 2)["192.0.2.2:9090"]["version"] == "v2"
    until("one drains", lambda: instances(server, "shop", "web")["192.0.2.1:8080"]["status"] == "draining")

    # A new account of the same name invalidates the old token. The restart empties the API server's watch cache.
    accounts = collection("ServiceAccount", "default")
    assert api.call("DELETE", f"{accounts}/quorate-sync")[0] == 200
    assert api.call("POST", accounts, {"metadata": {"name": "quorate-sync"}})[0] == 201
    api.program.kill()
    first.until_logged("cannot reach the API server")
    expect(server, "shop", "web", 1, 2)
    api.program.start()
    api.wait()
    first.until_logged("401 Unauthorized")
    put(api, web(endpoint(2, "b"), endpoint(3)))
    issue_token(api, token)
    expect(server, "shop", "web", 2, 3)
    assert first.until_synced().metric("lists_total") > 2

    second = Sync(servers, server, config, *flags)
    assert first.program.stop() == 0
    assert second.until_synced().metric("changes_total") == 0
    put(api, web(endpoint(2, "b"), labels={}))
    expect(server, "shop", "web")
    second.program.stop()

    # The chart's roles allow no more than the values ask for.
    outside = Sync(servers, server, config, "--cluster=other", "--all-namespaces")
    outside.until_logged("403 Forbidden")

    run_sync, show, remove = (shlex.split(line) for line in re.findall(r"^quorate (.*)", GUIDE, re.MULTILINE)[:3])
    by_hand = Sync(servers, server, config, *run_sync[2:]).until_synced()
    expect(server, "shop", "hidden", 9)
    assert "192.0.2.2:8080@east" in server.quorate(*show).stdout
    by_hand.program.stop()
    assert server.quorate(*remove).stdout == "263 removed\n"


def test_a_cluster_that_is_restored_from_a_backup_is_followed(servers, tls):
    flags = ["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=ca.crt", "--client-cert-auth"]
    (storage,) = servers.cluster("quorate-etcd", 1, *flags, "--watch-progress-notify-interval=5s", context=tls)
    api = ApiServer(servers, [storage], tls)
    api.wait()
    put(api, endpoint_slice("default", "web", endpoint(1)))
    storage.pause()
    backup = shutil.copytree(storage.data, servers.directory / "backup")
    storage.process.send_signal(signal.SIGCONT)
    # Far more versions than the restored cluster reaches during the test.
    put(api, *(endpoint_slice("default", "web", endpoint(number)) for number in range(2, 251)))
    cluster = {"server": api.url, "certificate-authority": "ca.crt"}
    config = kubeconfig(servers.directory / "kubeconfig", cluster, {"token": "test-token"})
    server = servers.start("serve")
    Sync(servers, server, config, "--cluster=east", "--ttl=100").until_synced()
    expect(server, "default", "web", 250)

    api.program.kill()
    storage.kill()
    shutil.rmtree(storage.data)
    backup.rename(storage.data)
    storage.start().wait()
    api.program.start()
    api.wait()
    expect(server, "default", "web", 1)
    put(api, endpoint_slice("default", "web", endpoint(2)))
    expect(server, "default", "web", 2)
