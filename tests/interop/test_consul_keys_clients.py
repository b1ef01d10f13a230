"""Consul's Go client, consul-template and Spring Cloud Consul Config, with authentication on."""

import os

from consul_keys_support import Keys, enable_auth, start
from consul_support import agents
from servers import TIMEOUT, TOOLS, fetch, run, until

SPRING = TOOLS / "consul-keys-spring"


def test_go_locks_semaphores_and_transactions_on_three_members(servers):
    members = agents(servers, 3, "--bcrypt-cost", "4")
    enable_auth(members[0].server, go=[("readwrite", "go/")])
    addresses, env = [member.address for member in members], os.environ | {"CONSUL_HTTP_TOKEN": "go:secret"}
    assert run(TOOLS / "consul-keys-go/client", *addresses, env=env, timeout=5 * TIMEOUT).stdout.splitlines() == [
        "counter 30",
        "destroy: Lock in use",
        "lost",
        "holders 6",
        "lock: Existing key does not match lock use",
        "txn true 2 0",
        "txn false 0 1",
    ]


def test_consul_template_follows_keys_and_prefixes(servers):
    server, keys = start(servers, "--bcrypt-cost", 4)
    enable_auth(server, app=[("readwrite", "app/")])
    keys = Keys(keys.address, "app:secret")
    for key in ("name", "list/a", "list/b"):
        keys.put(f"app/{key}", "1")
    template, output = servers.directory / "in.tpl", servers.directory / "out.txt"
    template.write_text(
        '{{ key "app/name" }} {{ keyOrDefault "app/late" "none" }}'
        '{{ range ls "app/list" }} {{ .Key }}={{ .Value }}{{ end }}'
    )
    flags = [f"-consul-addr={keys.address}", f"-template={template}:{output}"]
    program = servers.spawn(
        "template", TOOLS / "consul-template/consul-template", *flags, env={"CONSUL_HTTP_TOKEN": "app:secret"}
    )

    def renders(text):
        program.until(f"it renders {text}", lambda: output.exists() and output.read_text() == text)

    renders("1 none a=1 b=1")
    keys.delete("app/list/b")
    renders("1 none a=1")
    server.etcdctl("--user=app:secret", "put", "app/late", "etcd")
    keys.put("app/name", "2")
    renders("2 etcd a=1")
    assert "ERR" not in program.output()


def test_spring_reads_and_refreshes_its_configuration(servers):
    (server, keys), address = start(servers, "--bcrypt-cost", 4), servers.address()
    keys.put("config/application/audience", "world")
    keys.put("config/greeter/greeting/word", "hello")
    # It also reads the prefixes of its profile, on which it has no right.
    enable_auth(server, app=[("read", "config/application/"), ("read", "config/greeter/")])
    settings = {
        "server.address": "127.0.0.1",
        "server.port": address.split(":")[1],
        "spring.application.name": "greeter",
        "spring.profiles.active": "test",
        "spring.config.import": f"consul:{keys.address}",
        "spring.cloud.consul.host": "127.0.0.1",
        "spring.cloud.consul.port": keys.address.split(":")[1],
        "spring.cloud.consul.config.acl-token": "app:secret",
        "spring.cloud.consul.config.watch.wait-time": 1,
    }
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{SPRING}/classes:{SPRING}/lib/*", "greeter.Greeter"]
    app = servers.spawn("greeter", *java, *(f"--{name}={value}" for name, value in settings.items()))

    def greets(text):
        app.until(f"it returns {text}", lambda: fetch(f"http://{address}/greeting") == (200, text), 3 * TIMEOUT)

    greets("hello world")
    root = Keys(keys.address, "root:secret")
    root.put("config/greeter/greeting/word", "goodbye")
    greets("goodbye world")
    root.put("config/greeter/audience", "all")
    greets("goodbye all")
    root.delete("config/greeter/audience")
    greets("goodbye world")
    until("it has logged three refreshes", lambda: app.output().count("Refresh keys changed") == 3)
    assert " ERROR " not in app.output()
