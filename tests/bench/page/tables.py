"""Reads the benchmarks' output, and formats the generated parts of the pages as Markdown."""

import re

FAULTS = {"one-slow": "one slow", "one-hung": "one hung", "two-dead": "two dead", "two-503": "two respond 503"}
CONTENDERS = {
    "python": "Quorate: Python, aiohttp",
    "node": "Quorate: Node.js, fetch",
    "python-policy": "Quorate: Python, `try_timeout: 1s`",
    "python-hedge": "Quorate: Python, `hedge: true`",
    "node-hedge": "Quorate: Node.js, `hedge: true`",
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
    "failover: until the next write, s": ("failover: the leader is killed, and its host stays up", " s"),
    "silence: until the next write, s": ("failover: the leader goes silent", " s"),
    "restart: warm, s": ("from `kill -9` until the member serves", " s"),
    "restart: cold, s": ("the same without the page cache", " s"),
    "member: until it has everything, s": ("until a new member has everything", " s"),
    "compaction: slowest write, ms": ("the slowest write during a compaction", " ms"),
    "compaction: CPU, s": ("CPU of that compaction", " s"),
    "list: CPU in pages of 10,000, s": ("CPU to list all keys", " s"),
    "space: disk per byte of data": ("disk per byte of data", ""),
}
#: The label for each row of partitions/run.py, by the start of its name.
PARTITIONS = {
    "unowned in an orderly handover": "unowned in an orderly handover, of 16 partitions",
    "unowned after `kill -9`": "unowned after `kill -9`, with a TTL of 10 s",
    "1,000 partitions on 10 workers": "an 11th worker joins, with 1,000 partitions",
    "the same with 10,000 partitions": "the same with 10,000",
}
LANGUAGES = {"python": "Python", "node": "Node.js"}
PEERS = "HAProxy", "nginx", "Envoy", "BullMQ", "Redis"
EVENT = "from a registration to its event, beside etcd"
CHANGE = "CPU per change of 2,000 watched instances, beside etcd"

#: The README's rows: a label with the condition, the figure's name, its unit, and the peer unless that is etcd.
HEADLINE = [
    ("a new instance reaches a Python consumer (one member, 2,000 instances)", f"{EVENT}: Python", " ms"),
    ("a released lock reaches its waiter (one member, Python)", "lock handover after a release: Python", " ms"),
    (
        "writes resume after the leader is killed (three members, its host stays up)",
        "aged store, failover: until the next write, s",
        " s",
    ),
    (
        "writes resume after the leader goes silent (three members, as when its host dies)",
        "aged store, silence: until the next write, s",
        " s",
    ),
    ("puts per second (three members, 64 callers, 256 bytes)", "put, three members: operations/s", ""),
    ("server CPU for each of those puts (sum of the members)", "put, three members: CPU, µs", " µs"),
    (
        "queue items per second (one member, one worker, 64 at a time)",
        "one worker, 64 at a time",
        "",
        "BullMQ on Redis",
    ),
    (
        "the same with 8 competing workers, 8 at a time each",
        "8 competing workers, 8 at a time each",
        "",
        "BullMQ on Redis",
    ),
]
#: The README's last row is one on which Quorate loses. Each run prints the figures of these candidates.
LOSS = "queue"
LOSSES = {
    "queue": ("the same with one worker, 1 at a time", "one worker, 1 at a time", "", "BullMQ on Redis"),
    "python-cpu": ("a Python consumer's CPU per change (one member, 2,000 instances)", f"{CHANGE}: Python", " µs"),
    "node-cpu": ("a Node.js consumer's CPU per change (one member, 2,000 instances)", f"{CHANGE}: Node.js", " µs"),
    "node-event": (
        "a new instance reaches a Node.js consumer (one member, 2,000 instances)",
        f"{EVENT}: Node.js",
        " ms",
    ),
    "list": ("server CPU to list all keys (one member, 400 MB)", "aged store, list: CPU in pages of 10,000, s", " s"),
}


def rows(text):
    """The cells of the one Markdown table in the text, without its header."""
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line.startswith("|")][2:]


def leading_number(cell):
    return float(cell.split()[0])


class Results:
    """The figures of the steps that have an output. A table that needs another one raises KeyError."""

    def __init__(self, setup, outputs):
        self.setup, self.outputs = setup, outputs
        steps = "costs", "changes", "handover", "queues", "load", "aged"
        compared = [row for step in steps for row in rows(outputs.get(step, ""))]
        #: Quorate's figure and its peer's, by the row's name.
        self.pairs = {name: (leading_number(ours), leading_number(peer)) for name, ours, peer, _ in compared}
        #: The lost calls, by fault and contender.
        self.lost = {(row[0], row[1]): int(leading_number(row[3])) for row in rows(outputs.get("faults", ""))}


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
    text = "\n".join(results.outputs.values())
    peers = [f"{peer} {found[1]}" for peer in PEERS if (found := re.search(rf"(?i){peer} (\d+\.\d+\.\d+)", text))]
    return (
        "- **Build:** the packages of `make package ARCHES=x86_64`; version {version}.\n"
        "- **Machine:** {machine}, with {memory}.\n"
        "- **Runtimes:** Python {python} and Node.js {node}.\n"
        "- **Peers:** {peers}."
    ).format(**results.setup, peers=", ".join([f"etcd {results.setup['etcd']}", *peers]))


def faults(results):
    body = [[label, *(results.lost[fault, name] for fault in FAULTS)] for name, label in CONTENDERS.items()]
    return table(["lost calls of 1,500", *FAULTS.values()], body)


def hedging(results):
    measured = {(load, name): cells for load, name, *cells in rows(results.outputs["hedging"])}

    def cells(load, name):
        calls, requests, goodput, _ = map(leading_number, measured[load, f"{name}-hedge"])
        return [f"{requests / calls - 1:.1%}", f"{goodput:,.0f}", f"{int(measured[load, name][2]):,}"]

    body = [
        [f"{load}: {language}", *cells(load, name)]
        for load in ("uneven", "overloaded")
        for name, language in LANGUAGES.items()
    ]
    return table(["instances", "extra requests", "successes of 1,500", "without hedging"], body)


def cost(results):
    names = [row[0] for row in rows(results.outputs["costs"])]
    python, node = (number(float(results.outputs[f"{name}-pick"]) / 1000) for name in LANGUAGES)
    return (
        table(["CPU", "with the SDK", "without", "ratio"], [beside(results, name, name, " µs") for name in names])
        + f"\n\nOf that, choosing an instance and reporting the outcome take {python} µs in Python and {node} µs in"
        " Node.js, with 1,000 instances."
    )


def changes(results):
    measures = [("until the consumer has the event", EVENT, " ms"), ("the consumer's CPU per change", CHANGE, " µs")]
    body = [
        beside(results, f"{label}: {language}", f"{name}: {language}", unit)
        for label, name, unit in measures
        for language in LANGUAGES.values()
    ]
    return table(["measure", "Quorate", "etcd", "ratio"], body)


def handover(results):
    released = {f"the {language} SDK": f"lock handover after a release: {language}" for language in LANGUAGES.values()}
    released["etcd's Go client"] = "lock handover, ms"
    body = [beside(results, f"a release, with {client}", name, " ms") for client, name in released.items()]
    body.append(beside(results, "`kill -9`, with the Python SDK", "lock handover after a kill: Python", " ms"))
    return table(["after", "on Quorate", "on etcd", "ratio"], body)


def queues(results):
    body = [beside(results, name, name, "") for name, *_ in rows(results.outputs["queues"])]
    return table(["items per second", "Quorate", "BullMQ", "ratio"], body)


def partitions(results):
    measured = rows(results.outputs["partitions"])
    cells = {start: result for name, result, *_ in measured for start in PARTITIONS if name.startswith(start)}
    return table(["measure", "result"], [[label, cells[start]] for start, label in PARTITIONS.items()])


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


def silent_writes(results):
    header = ["until a put at a follower's JSON gateway succeeds", "Quorate", f"etcd {results.setup['etcd']}"]
    return table(header, rows(results.outputs["silent-writes"]))


def silent_programs(results):
    header = ["until the slowest of 12 Python clients", "reads", "gets a free lock", "sees a new instance"]
    return table(header, rows(results.outputs["silent-programs"]))


def headline_row(results, label, name, unit, peer=None):
    _, ours, theirs, ratio = beside(results, label, name, unit)
    return [label, ours, f"{peer}: {theirs}" if peer else theirs, ratio]


def headline(results):
    header = ["on " + results.setup["machine"], "Quorate", "etcd " + results.setup["etcd"]]
    return table(header, [headline_row(results, *row)[:3] for row in [*HEADLINE, LOSSES[LOSS]]])


def losses(results):
    body = [[key, *headline_row(results, *row)] for key, row in LOSSES.items() if row[1] in results.pairs]
    return table([f"LOSS (now {LOSS})", "row", "Quorate", "etcd", "ratio"], body)


REGIONS = {
    region.__name__: region
    for region in (
        setup,
        faults,
        hedging,
        cost,
        changes,
        handover,
        queues,
        partitions,
        load,
        aged,
        silent_writes,
        silent_programs,
        headline,
    )
}
