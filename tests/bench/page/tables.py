"""Reads the benchmarks' output, and formats the generated parts of the pages as Markdown."""

import re

FAULTS = {"one-slow": "one slow", "one-hung": "one hung", "two-dead": "two dead", "two-503": "two respond 503"}
CONTENDERS = {
    "python": "Quorate: Python, aiohttp",
    "node": "Quorate: Node.js, fetch",
    "python-policy": "Quorate: Python, `try_timeout: 1s`",
    "haproxy": "HAProxy",
    "nginx": "nginx, `least_conn`",
    "nginx-least-time": "nginx, `least_time`",
    "envoy": "Envoy",
}
OPERATIONS = {
    "put": "put",
    "get": "linearizable get",
    "lock and unlock": "lock and unlock",
    "put, three members": "put, three members",
    "put, one caller": "put, one caller",
}
AGED = {
    "failover: until the next write, s": ("from the leader's death to the next write", " s"),
    "restart: warm, s": ("from `kill -9` until the member serves", " s"),
    "restart: cold, s": ("the same without the page cache", " s"),
    "member: until it has everything, s": ("until a new member has everything", " s"),
    "compaction: slowest write, ms": ("the slowest write during a compaction", " ms"),
    "compaction: CPU, s": ("CPU of that compaction", " s"),
    "list: CPU in pages of 10,000, s": ("CPU to list all keys", " s"),
    "space: disk per byte of data": ("disk per byte of data", ""),
}
LANGUAGES = "Python", "Node.js"


def rows(text):
    """The cells of the one Markdown table in the text, without its header."""
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line.startswith("|")][2:]


def leading_number(cell):
    return float(cell.split()[0])


class Results:
    """`pairs` has Quorate's figure and its peer's by the row's name, and `lost` the calls by fault and contender."""

    def __init__(self, setup, outputs):
        self.setup = setup
        compared = [row for name in ("embedding", "load", "aged") for row in rows(outputs[name])]
        self.pairs = {name: (leading_number(ours), leading_number(peer)) for name, ours, peer, _ in compared}
        self.lost = {(row[0], row[1]): int(leading_number(row[3])) for row in rows(outputs["faults"])}
        self.proxies = dict(re.findall(r"(haproxy|nginx|envoy) ([\d.]+\d)", outputs["faults"]))
        self.picks = [float(outputs[name]) for name in ("python-pick", "node-pick")]


def number(value):
    """Three significant digits from 100 on, and two below."""
    digits = 3 if value >= 99.5 else 2
    mantissa, exponent = f"{value:.{digits - 1}e}".split("e")
    return f"{float(f'{mantissa}e{exponent}'):,.{max(0, digits - 1 - int(exponent))}f}"


def table(header, body):
    lines = ["| " + " | ".join(map(str, cells)) + " |" for cells in [header, *body]]
    return "\n".join([lines[0], "|---" + "|--:" * (len(header) - 1) + "|", *lines[1:]])


def beside(results, label, name, unit):
    ours, peer = results.pairs[name]
    return [label, number(ours) + unit, number(peer) + unit, f"{ours / peer:.2f}"]


def setup(results):
    return (
        "- **Build:** the packages of `make package ARCHES=x86_64`; version {version}, commit {commit}.\n"
        "- **Machine:** {machine}, with {memory}.\n"
        "- **Runtimes:** Python {python} and Node.js {node}.\n"
        "- **Peers:** etcd {etcd}, HAProxy {haproxy}, nginx {nginx} and Envoy {envoy}."
    ).format(**results.setup, **results.proxies)


def faults(results):
    body = [[label, *(results.lost[fault, name] for fault in FAULTS)] for name, label in CONTENDERS.items()]
    return table(["lost calls of 1,500", *FAULTS.values()], body)


def cost(results):
    names = [name for name in results.pairs if name.startswith(("call by name", "request served"))]
    python, node = (number(nanoseconds / 1000) for nanoseconds in results.picks)
    return (
        table(["CPU", "with the SDK", "without", "ratio"], [beside(results, name, name, " µs") for name in names])
        + f"\n\nOf that, choosing an instance and reporting the outcome take {python} µs in Python and {node} µs in"
        " Node.js.\nThose two figures are for 1,000 instances."
    )


def changes(results):
    measures = [
        ("until the consumer has the event", "from a registration to its event, beside etcd", " ms"),
        ("the consumer's CPU per change", "CPU per change of 2,000 watched instances, beside etcd", " µs"),
    ]
    body = [
        beside(results, f"{label}: {language}", f"{name}: {language}", unit)
        for label, name, unit in measures
        for language in LANGUAGES
    ]
    return table(["measure", "Quorate", "etcd", "ratio"], body)


def handover(results):
    released = {f"the {language} SDK": f"lock handover after a release: {language}" for language in LANGUAGES}
    released["etcd's Go client"] = "lock handover, ms"
    body = [beside(results, f"a release, with {client}", name, " ms") for client, name in released.items()]
    body.append(beside(results, "`kill -9`, with the Python SDK", "lock handover after a kill: Python", " ms"))
    return table(["after", "on Quorate", "on etcd", "ratio"], body)


def load(results):
    def cells(name):
        ours, peer = results.pairs[name]
        return [number(ours), f"{ours / peer:.2f}"]

    body = [
        [label, *cells(f"{name}: operations/s"), *cells(f"{name}: p99, ms"), *cells(f"{name}: CPU, µs")]
        for name, label in OPERATIONS.items()
    ]
    return table(["operation", "per second", "× etcd", "p99, ms", "× etcd", "server CPU, µs", "× etcd"], body)


def aged(results):
    body = [beside(results, label, f"aged store, {name}", unit) for name, (label, unit) in AGED.items()]
    return table(["measure", "Quorate", "etcd", "ratio"], body)


def headline(results):
    measures = [
        ("a new instance reaches a Python consumer", "from a registration to its event, beside etcd: Python", " ms"),
        ("a released lock reaches its waiter", "lock handover after a release: Python", " ms"),
        ("writes resume after the leader's death", "aged store, failover: until the next write, s", " s"),
        ("puts per second, three members", "put, three members: operations/s", ""),
        ("server CPU for each of those puts", "put, three members: CPU, µs", " µs"),
    ]
    header = ["on " + results.setup["machine"], "Quorate", "etcd " + results.setup["etcd"]]
    return table(header, [beside(results, *measure)[:3] for measure in measures])


REGIONS = {region.__name__: region for region in (setup, faults, cost, changes, handover, load, aged, headline)}
