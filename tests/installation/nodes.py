"""The processes of an installation, each on a host, with the flags that the manual gives."""

import collections
import json
import os
import re
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import apis
from apis import CLIENT, PEER, PROBES, Failed, expect, request, retry
from hosts import mount_volume
from servers import QUORATE, Program, run

MIB = 1 << 20
SMALL_QUOTA = 4 * MIB
MEMBERS_NAME = "members.test"


class Node(Program):
    """`is_up` says that the process should be running, and `is_faulty` that a fault keeps it from working."""

    def __init__(self, cluster, name, host, *arguments):
        self.cluster, self.hosts, self.name, self.host = cluster, cluster.hosts, name, host
        self.arguments, self.is_up, self.is_faulty = list(map(str, arguments)), False, False
        super().__init__([], Path(f"{name}.log").absolute())

    def start(self, *once):
        # The changelog's steps, as variables that the last release ignores. A secure installation has no others.
        consent = "QUORATE_BACKUP_UNENCRYPTED" if self.cluster.credentials else "QUORATE_INSECURE"
        self.inherited = os.environ | {consent: "true"}
        self.command = [*self.hosts.launcher(self.host), self.cluster.binary, *self.arguments, *once]
        #: Open HTTP connections. New handshakes would take much of the CPU.
        self.idle = collections.defaultdict(list)
        super().start()
        self.is_up = True
        return self

    def stop(self):
        self.is_up = False
        return super().stop()

    def kill(self):
        self.is_up = False
        super().kill()

    def restart(self, *once):
        self.stop()
        self.start(*once).wait()

    def wait(self):
        retry(f"{type(self).__name__.lower()} is not ready", lambda: request(self, PROBES, "GET", "/readyz"))

    @property
    def works(self):
        return self.is_up and not self.is_faulty

    def metric(self, name):
        found = re.search(rf"^{name} (\S+)$", request(self, PROBES, "GET", "/metrics"), re.MULTILINE)
        return float(found[1]) if found else 0


def listening(name, host):
    """Also on loopback, as the page on systemd has it."""
    flags = ["--name", name, "--listen-dns", f"{host}:{apis.DNS}", "--listen-metrics-urls", f"http://{host}:{PROBES}"]
    for flag, port in ("--listen-client", CLIENT), ("--listen-consul", apis.CONSUL):
        flags += [flag, f"{host}:{port},127.0.0.1:{port}"]
    return flags


class Member(Node):
    readers = apis.MEMBER_READERS

    def __init__(self, cluster, host=None, votes=True):
        host, cluster.count = host or cluster.hosts.new(), cluster.count + 1
        name, self.votes, self.peer = f"{cluster.name}{cluster.count}", votes, f"{host}:{PEER}"
        self.data, self.backups = Path(f"{name}.data"), Path(f"{name}.backups")
        flags = ["--data-dir", self.data, "--listen-peer", self.peer, "--bcrypt-cost", 4, "--dns-user", "root"]
        flags += ["--listen-nacos", f"{host}:{apis.NACOS}", "--listen-eureka", f"{host}:{apis.EUREKA}"]
        # The default without those two front ends. Their clients here send a heartbeat every 2 s.
        flags += ["--registry-warm-up", "15s"]
        # Raft's heartbeats are much of an idle debug build's CPU.
        flags += ["--heartbeat-interval", "200ms"]
        flags += ["--backup-to", self.backups, "--backup-log-interval", "1s"] if votes else ["--roles", "data"]
        flags += ["--tls-san", MEMBERS_NAME] if cluster.credentials else []
        super().__init__(cluster, name, host, "serve", *listening(name, host), *flags)
        if cluster.topology["small_quota"]:
            # A variable, so that a flag can override it.
            self.env = {"QUORATE_QUOTA": f"{SMALL_QUOTA}B"}
        if cluster.topology["volumes"]:
            mount_volume(self.data)


class Edge(Node):
    """Its flags and its token never change: no procedure may need a visit to its host."""

    readers = apis.EDGE_READERS

    def __init__(self, cluster, name, host=None, join=None):
        host = host or cluster.hosts.new()
        usual = ["--join-token-file", "edge-token"] if cluster.credentials else ["--join", cluster.endpoints()]
        super().__init__(cluster, name, host, "edge", *listening(name, host), *(join or usual))
        self.env = {"QUORATE_STATE_FILE": f"{name}.state"}


class Cluster:
    def __init__(self, hosts, name, topology, binary=QUORATE):
        self.hosts, self.name, self.binary, self.members, self.count = hosts, name, binary, [], 0
        self.topology, self.credentials = topology, f"{name}.pem" if topology["secure"] else None

    def found(self, host=None):
        self.members = [Member(self, host).start(*["--secure"] * bool(self.credentials))]
        return self.wait()

    def restore(self, source, hosts, *flags):
        members = [Member(self, host) for host in hosts]
        initial = ["--initial-cluster", ",".join(f"{one.name}={one.peer}" for one in members)]
        for one in members:
            arguments = [source, "--name", one.name, "--data-dir", one.data, *initial, *flags]
            retry("restore is refused", lambda arguments=arguments: self.offline("snapshot", "restore", *arguments), 0)
        self.members = [one.start() for one in members]
        return self.wait()

    def wait(self):
        def is_settled(member):
            newest = int(re.search(r'max_cluster_version="(\d+)"', request(member, PROBES, "GET", "/metrics"))[1])
            expect(member.metric("quorate_cluster_version") == newest, "the cluster version has not risen")

        for member in self.members:
            member.wait()
            retry("member is not ready", lambda member=member: is_settled(member))
        self.copy_credentials()
        return self

    def copy_credentials(self):
        """Gives every client the first member's current root.pem."""
        if self.credentials:
            os.replace(shutil.copy(self.members[0].data / "root.pem", "copied.pem"), self.credentials)

    def join_flags(self, member: Member) -> list[str]:
        if not self.credentials:
            return ["--join", self.members[-1].peer]
        return ["--join-token-file", self.save("member-token", "token create" + " --role proxy" * (not member.votes))]

    def has_joined(self, member: Member) -> None:
        role, listed = "(voter|leader)" if member.votes else r"\w+", self.command("member list")
        expect(re.search(rf" {member.name} +{role} +true", listed) and listed.count(member.peer) == 1, listed)

    def join(self, host=None, votes=True):
        member = Member(self, host, votes)
        member.start(*self.join_flags(member)).wait()
        retry("member does not join", lambda: self.has_joined(member))
        self.members = [*self.members, member]

    def upgrade(self) -> None:
        self.binary = QUORATE
        for member in self.members:
            member.restart()
        self.wait()

    def working(self):
        return [member for member in self.members if member.works]

    def voters(self):
        return [member for member in self.members if member.votes]

    def endpoints(self):
        return ",".join(f"{member.host}:{CLIENT}" for member in self.working() if member.votes)

    def leader(self):
        def find():
            leaders = [member for member in self.working() if member.metric("quorate_raft_is_leader")]
            expect(len(leaders) == 1, f"{len(leaders)} leaders")
            return leaders[0]

        return retry("no leader", find)

    def offline(self, *arguments, codes=(0,)):
        done = run(self.binary, *arguments, check=False, timeout=180)
        expect(done.returncode in codes, f"{' '.join(map(str, arguments))}: {done.stdout[-1500:]}{done.stderr[-600:]}")
        return done.stdout

    def client_flags(self, endpoints: str) -> list[str]:
        return ["--endpoints", endpoints, *(["--credentials", self.credentials] if self.credentials else [])]

    def command(self, line, **options):
        """Runs a client command as root, until it succeeds."""
        words, flags = line.split(), self.client_flags(self.endpoints())
        return retry(f"'{' '.join(words[:2])}' fails", lambda: self.offline(*words, *flags, **options))

    def save(self, file, line):
        Path(file).write_text(self.command(line))
        return file


class Application:
    """A host with `program.py`. If the host has an edge node, its programs know no other server."""

    readers = {"sdk": lambda self, service: set(self.call("view", service))}

    def __init__(self, cluster, edge=None):
        self.cluster, self.edge, self.host = cluster, edge, edge.host if edge else cluster.hosts.new()
        self.name, self.mutex = f"app-{edge.name if edge else 'direct'}", threading.RLock()
        self.health = "127.0.0.1" if edge else self.host
        command = [*cluster.hosts.launcher(self.host), sys.executable, Path(__file__).with_name("program.py")]
        with open(f"{self.name}.log", "w") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log, "text": True}
            self.process = subprocess.Popen([*command, self.health], **pipes)
        self.connect()

    def connect(self):
        self.call("connect", f"127.0.0.1:{CLIENT}" if self.edge else self.cluster.endpoints(), self.cluster.credentials)

    @property
    def works(self):
        return not self.edge or self.edge.works

    def call(self, *call):
        with self.mutex:
            print(json.dumps(call), file=self.process.stdin, flush=True)
            response = json.loads(self.process.stdout.readline())
        if "error" in response:
            raise Failed(f"{self.name} {call}: {response['error']}")
        return response["result"]
