"""The CPU time of a call by name and of a served request, beside the same program without the SDK.

Each argument is a regular expression for the names of the rows to measure. The default is the rows without a variant
of the Python and Node.js libraries, which need no compiler.

Every language has one program, `PROGRAM LIBRARY SERVICE [TARGET]`. With an empty SERVICE, it does not use the SDK. With
a TARGET it is a caller: for each number on its input it makes that many calls, and prints a line. No HTTP URL repeats,
so no cache helps. Without a TARGET it is a server, and prints `port N`.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import quorate
from rounds import ENVIRONMENT, compare
from servers import QUORATE, run

PROGRAMS = Path(__file__).with_name("programs")
BUILT = Path(os.environ.get("BUILT_PROGRAMS", ""))
ROUNDS = 41
#: Otherwise the heap's layout decides whether each of asyncio's reads maps and unmaps its buffer of 256 KiB.
STEADY_MALLOC = {"MALLOC_MMAP_THRESHOLD_": str(1 << 24), "MALLOC_TRIM_THRESHOLD_": str(1 << 26)}
MEASURED_CORE, OTHER_CORE = sorted(os.sched_getaffinity(0))[:2]


class Language(NamedTuple):
    command: list
    #: A compiler that runs in the process needs thousands of requests, and its threads count.
    warm_up: int
    in_flight: int = 1


PYTHON = Language([sys.executable, PROGRAMS / "program.py"], 200)
NODE = Language(["node", PROGRAMS / "program.mjs"], 8_000, in_flight=10)
JAVA = Language(["java", f"@{BUILT}/java-options", "Program"], 40_000)
GO, RUST, C = (Language([BUILT / name], 1_000) for name in ("go", "rust", "curl"))
#: The language, and the requests of one round.
CALLERS = {
    "requests": (PYTHON, 50),
    "httpx": (PYTHON, 60),
    "aiohttp": (PYTHON, 120),
    "grpcio": (PYTHON, 120),
    "axios": (NODE, 200),
    "fetch": (NODE, 200),
    "undici": (NODE, 500),
    "grpc-js": (NODE, 200),
    "net/http": (GO, 300),
    "grpc-go": (GO, 300),
    "RestClient": (JAVA, 200),
    "grpc-java": (JAVA, 200),
    "reqwest": (RUST, 500),
    "tonic": (RUST, 500),
    "libcurl": (C, 500),
}
SERVERS = {
    "FastAPI": (PYTHON, 120),
    "Flask": (PYTHON, 60),
    "Express": (NODE, 300),
    "Fastify": (NODE, 600),
    "grpc-js": (NODE, 200),
    "net/http": (GO, 600),
    "grpc-go": (GO, 300),
    "Spring MVC": (JAVA, 400),
    "grpc-java": (JAVA, 200),
    "axum": (RUST, 600),
}
#: A call matches none of the first nine.
ROUTES = [
    *({"name": f"path{n}", "match": {"path": [{"prefix": f"/other{n}"}]}} for n in range(7)),
    {"name": "header", "match": {"headers": {"x-group": ["beta"]}}},
    {"name": "label", "match": {"labels": {"group": ["beta"]}}},
    {"name": "main"},
]
#: The service's policy in each variant.
CALLS = {
    "": {},
    ", ten routes": {"subsets": {"all": "version=1"}, "routes": [r | {"to": [{"subset": "all"}]} for r in ROUTES]},
    ", timeout": {"call": {"timeout": "30s"}},
    ", hedging": {"call": {"hedge": True}},
    ", TLS": {},
}
LIMITS = [{"name": "rate", "rate": "1000000/s", "per": "headers.x-key"}, {"name": "busy", "concurrency": 1_000}]
SERVED = {"": {}, ", limits": {"callers": {"verified": False, "allow": ["bench"]}, "limits": LIMITS}}
WITH_TLS = "httpx", "aiohttp", "axios", "undici"
WITH_HEDGING = "httpx", "aiohttp", "grpcio", "axios", "fetch", "undici", "grpc-js", "net/http", "grpc-go", "reqwest"
DEFAULT = ": (requests|httpx|aiohttp|axios|fetch|undici|FastAPI|Flask|Express|Fastify)$"


def is_grpc(library):
    return "grpc" in library or library == "tonic"


def target(library, host, scheme="http"):
    return host if is_grpc(library) else f"{scheme}://{host}/items/"


def with_children(pid):
    return [pid, *map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]


def cpu_time(process):
    """In seconds, by the clocks of `clock_getcpuclockid`."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in with_children(process.pid))


def pin(process, core):
    """A request costs more on a core that also runs its other end, and the scheduler decides that for each process."""
    for pid in with_children(process.pid):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread), {core})


@contextmanager
def program(language, *arguments, **variables):
    env = ENVIRONMENT | STEADY_MALLOC | {"QUORATE_CALLER": "bench", "IN_FLIGHT": str(language.in_flight)} | variables
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([*language.command, *arguments], env=env, **pipes) as process:
        try:
            yield process
        finally:
            process.terminate()


def address_of(server):
    return "127.0.0.1:" + next(line.split()[1] for line in server.stdout if line.startswith("port "))


def send(caller, count):
    print(count, file=caller.stdin, flush=True)
    assert caller.stdout.readline(), f"{caller.args} has failed"


def cost(measured, caller, count):
    before = cpu_time(measured)
    send(caller, count)
    return (cpu_time(measured) - before) / count


@contextmanager
def service_with(policy):
    name = f"bench-{time.monotonic_ns()}"
    if policy:
        document = json.dumps({"service": name, **policy})
        run(QUORATE, "policy", "apply", "-", stdin=document, env=ENVIRONMENT)
    yield name


@contextmanager
def instance(library, service, **variables):
    """Registers a bare server, and returns its address."""
    with program(NODE, "grpc-js" if is_grpc(library) else "node:http", "", **variables) as server:
        address = address_of(server)
        pin(server, OTHER_CORE)
        with quorate.Client() as client, client.register(service, address, version="1"):
            yield address


@contextmanager
def certificate(service):
    """The variables with which the server presents a certificate, and the callers trust it."""
    with tempfile.NamedTemporaryFile() as key, tempfile.NamedTemporaryFile() as public:
        subject = "-subj", "/CN=bench", "-addext", f"subjectAltName=DNS:{service},IP:127.0.0.1"
        run(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ed25519",
            "-nodes",
            "-keyout",
            key.name,
            "-out",
            public.name,
            *subject,
        )
        yield {"TLS_KEY": key.name, "SSL_CERT_FILE": public.name, "NODE_EXTRA_CA_CERTS": public.name}


def measure_calls(row, library, variant):
    language, count = CALLERS[library]
    with ExitStack() as stack:
        service = stack.enter_context(service_with(CALLS[variant]))
        tls = stack.enter_context(certificate(service)) if variant == ", TLS" else {}
        address, sides = stack.enter_context(instance(library, service, **tls)), []
        for name in service, "":
            url = target(library, name or address, "https" if tls else "http")
            caller = stack.enter_context(program(language, library, name, url, **tls))
            send(caller, language.warm_up)
            pin(caller, MEASURED_CORE)
            sides.append(partial(cost, caller, caller, count))
        compare(row, *sides, rounds=ROUNDS)


def measure_served(row, library, variant):
    language, count = SERVERS[library]
    load = NODE._replace(in_flight=1) if language is PYTHON else NODE
    with ExitStack() as stack:
        sides = []
        for name in stack.enter_context(service_with(SERVED[variant])), "":
            server = stack.enter_context(program(language, library, name))
            url = target(library, address_of(server))
            caller = stack.enter_context(program(load, "grpc-js" if is_grpc(library) else "load", "", url))
            send(caller, max(language.warm_up, 5_000 if load is NODE else 0))
            pin(server, MEASURED_CORE)
            pin(caller, OTHER_CORE)
            sides.append(partial(cost, server, caller, count))
        compare(row, *sides, rounds=ROUNDS)


def measure_start(row, library, _):
    def first_call(name, url):
        with program(CALLERS[library][0]._replace(in_flight=1), library, name, url) as caller:
            send(caller, 1)
            return cpu_time(caller)

    with service_with({}) as service, instance(library, service) as address:
        sides = (partial(first_call, name, target(library, name or address)) for name in (service, ""))
        compare(row, *sides, unit="ms", rounds=7)


def has_variant(library, variant):
    return library in {", TLS": WITH_TLS, ", hedging": WITH_HEDGING}.get(variant, CALLERS)


ROWS = [
    *(("call by name", measure_calls, name, kind) for kind in CALLS for name in CALLERS if has_variant(name, kind)),
    *(("request served", measure_served, name, kind) for kind in SERVED for name in SERVERS),
    *(("start and first call", measure_start, name, ", once") for name in CALLERS if not is_grpc(name)),
]
for title, measure, library, variant in ROWS:
    row = f"{title}: {library}{variant}"
    if any(re.search(pattern, row) for pattern in sys.argv[1:] or [DEFAULT]):
        measure(row, library, variant)
