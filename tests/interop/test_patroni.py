"""Patroni runs two PostgreSQL servers on a cluster of three: through the JSON gateway, and as a client of Consul."""

import contextlib
import json
import os
import shutil
import signal
import tempfile
import time
from pathlib import Path

import pytest
from consul_support import Agent
from edge_support import edge
from gateway import b64, call, enable_auth
from servers import TOOLS, fetch, run, until

BIN = TOOLS / "patroni/bin"
#: Patroni's shortest lease is 20 s.
FAILOVER_TIMEOUT = 120


@pytest.fixture
def home():
    """A directory for the databases, and the command prefix of their owner: PostgreSQL does not run as root."""
    with tempfile.TemporaryDirectory() as directory:
        if os.geteuid() != 0:
            yield Path(directory), []
        else:
            shutil.chown(directory, 65534, 65534)
            yield Path(directory), ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]


class Node:
    def __init__(self, servers, home, name, store, timeouts=(20, 9)):
        (directory, as_owner), (ttl, retry) = home, timeouts
        self.name, self.api, self.address, self.data = name, servers.address(), servers.address(), directory / name
        self.configuration = directory / f"{name}.yml"
        settings = {
            "scope": "demo",
            "name": name,
            "restapi": {"listen": self.api, "connect_address": self.api},
            **store,
            "bootstrap": {"dcs": {"ttl": ttl, "loop_wait": 1, "retry_timeout": retry}, "initdb": ["no-sync"]},
            "postgresql": {
                "listen": self.address,
                "connect_address": self.address,
                "data_dir": str(self.data),
                "bin_dir": str(BIN),
                "pgpass": str(directory / f"{name}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
                "parameters": {"unix_socket_directories": "", "fsync": "off"},
                "basebackup": {"checkpoint": "fast"},
            },
        }
        self.configuration.write_text(json.dumps(settings))
        command = [*as_owner, "env", "-C", directory, f"HOME={directory}", BIN / "patroni", self.configuration]
        self.patroni = servers.spawn(name, *command)
        servers.callback(self.kill)

    def kill(self):
        """Patroni starts PostgreSQL in a session of its own."""
        self.patroni.kill()
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            pid_file = self.data / "postmaster.pid"
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)
            until("PostgreSQL has stopped", lambda: not pid_file.exists())

    def becomes(self, role):
        url = f"http://{self.api}/{role}"
        self.patroni.until(f"{self.name} is the {role}", lambda: fetch(url)[0] == 200, FAILOVER_TIMEOUT)

    def sql(self, statement):
        url = f"postgresql://postgres@{self.address}/postgres"
        return run(BIN / "psql", "-XAtc", statement, url, check=False).stdout.strip()

    def patronictl(self, *arguments):
        return run(BIN / "patronictl", "-c", self.configuration, *arguments).stdout


def test_patroni_survives_a_lost_member_and_fails_over(home, servers):
    cluster = servers.cluster("quorate-etcd", 3)
    scope = {"permType": "READWRITE", "key": b64("/service/"), "range_end": b64("/service0")}
    call(cluster[0], "auth/role/add", {"name": "patroni"})
    call(cluster[0], "auth/role/grant", {"name": "patroni", "perm": scope})
    call(cluster[0], "auth/user/add", {"name": "patroni", "password": "p"})
    call(cluster[0], "auth/user/grant", {"user": "patroni", "role": "patroni"})
    root = {"Authorization": enable_auth(cluster[0])}

    store = {"etcd3": {"hosts": [member.client for member in cluster], "username": "patroni", "password": "p"}}
    first = Node(servers, home, "first", store)
    first.becomes("primary")
    second = Node(servers, home, "second", store)
    second.becomes("replica")
    assert first.sql("create table t as select 1 as n") == "SELECT 1"

    # The primary keeps its lease while the consensus leader is replaced.
    statuses = [call(member, "maintenance/status", "", root) for member in cluster]
    cluster[[status["leader"] == status["header"]["member_id"] for status in statuses].index(True)].kill()
    first.patronictl("edit-config", "--force", "--pg", "work_mem=7MB")
    for node in (first, second):
        node.patroni.until("the setting has arrived", lambda node=node: node.sql("show work_mem") == "7MB")
    assert first.sql("insert into t values (2)") == "INSERT 0 1"
    second.patroni.until("the row is replicated", lambda: second.sql("select sum(n) from t") == "3")
    assert "demot" not in first.patroni.output().lower()

    first.kill()
    second.becomes("primary")
    second.patroni.until("it takes writes", lambda: second.sql("insert into t values (4)") == "INSERT 0 1")
    assert second.sql("select sum(n) from t") == "7"
    first.patroni.start()
    first.becomes("replica")
    first.patroni.until("the old primary has caught up", lambda: first.sql("select sum(n) from t") == "7")
    members = json.loads(second.patronictl("list", "--format", "json"))
    assert {member["Member"]: member["Role"] for member in members} == {"first": "Replica", "second": "Leader"}


@pytest.mark.parametrize("end", ["kill", "pause"])
def test_no_write_fails_behind_edge_nodes_in_an_outage_shorter_than_the_retry_timeout(home, servers, end):
    cluster, nodes = servers.cluster("serve", 3), []
    for name, role in ("first", "primary"), ("second", "replica"):
        agent = Agent(servers.address())
        edge(servers, ",".join(member.url for member in cluster), "--listen-consul", agent.address)
        store = {"consul": {"host": agent.address, "register_service": True, "service_check_interval": "1s"}}
        nodes.append(Node(servers, home, name, store, timeouts=(60, 20)))
        nodes[-1].becomes(role)
    first, listed = nodes[0], {"demo/first": "passing", "demo/second": "passing"}
    agent.until("demo", listed)
    assert first.sql("create table t (n int)") == "CREATE TABLE"

    def write_for(seconds):
        end_at = time.monotonic() + seconds
        while time.monotonic() < end_at:
            assert first.sql("insert into t values (1)") == "INSERT 0 1"
            assert agent.statuses("demo") in (None, listed)

    for member in cluster:
        getattr(member, end)()
    write_for(8)
    for member in cluster:
        member.start() if end == "kill" else member.process.send_signal(signal.SIGCONT)
    # Patroni's retries would have ended by then.
    write_for(20)
    assert "demot" not in first.patroni.output().lower()
    assert agent.get("kv/service/demo/leader")[0]["Value"] == b64("first")
    agent.until("demo", listed)
