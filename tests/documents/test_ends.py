"""Which ends of a program a release counts as a crash, and which as a signal to stop."""

import re
import sys

import pytest
from canary import FAST
from documents_support import Fleet, await_listeners, publish, shown
from servers import ROOT, until

PROGRAM = """
import os, signal, sys, quorate
client = quorate.Client(sys.argv[1])
instance = client.register(sys.argv[2], "127.0.0.1:9")
live = client.config(sys.argv[2] + ".yaml", document=True)
next(values for values in live.changes() if values.revision == 2)
"""
ENDS = [
    ("1 / 0", True),
    ("with client, instance: sys.exit('no database')", True),
    ("with live: 1 / 0", True),
    # A shutdown that takes long enough for the server to hear of the deregistration.
    ("import time; instance.deregister(); time.sleep(1); 1 / 0", True),
    ("with client: sys.exit()", False),
    ("with client: sys.exit(143)", False),
    ("raise KeyboardInterrupt", False),
    ("quorate.close_on_sigterm(); signal.raise_signal(signal.SIGTERM)", False),
]


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FAST)


@pytest.mark.parametrize(("end", "is_crash"), ENDS)
def test_only_an_abnormal_end_is_a_crash(server, servers, end, is_crash):
    service = f"ends{ENDS.index((end, is_crash))}"
    publish(server, f"{service}.yaml", "n: 1")
    with Fleet([server], service, 1) as fleet:
        servers.spawn(service, sys.executable, "-c", PROGRAM + end, server.client, service)
        await_listeners(server, fleet.name, 2)
        publish(server, fleet.name, "n: 2", "--address", "127.0.0.1:9", "--hold", "1h")
        pattern = re.compile(r"1 have (crashed|stopped)|have (crashed|stopped) once")
        seen = until("the end is seen", lambda: pattern.search(str(shown(server, "status", fleet.name))))
        assert ("crashed" in seen[0]) == is_crash


WORKERS = {
    "python": """
import sys, quorate
quorate.close_on_sigterm()
for values in quorate.Client(sys.argv[1]).config(sys.argv[2], document=True).changes():
    print("version", values.revision, flush=True)
""",
    "node": f"""
const client = new (require('{ROOT}/bindings/node').Client)(process.argv[1]);
client.config(process.argv[2], {{ document: true, json: true }}).then((config) => {{
  setInterval(() => console.log('version', config.get('n')), 100);
}});
""",
}


@pytest.mark.parametrize("language", WORKERS)
def test_a_release_replaces_a_worker_that_gets_sigterm(server, servers, language):
    """These workers have no instance to drain, so only the SDK can tell why they end."""
    name, command = f"{language}.yaml", (sys.executable, "-c") if language == "python" else ("node", "-e")
    publish(server, name, "n: 1")
    workers = [servers.spawn(f"worker{n}", *command, WORKERS[language], server.client, name) for n in range(3)]
    await_listeners(server, name, 3)
    publish(server, name, "n: 2", "--steps", 10, "--hold", "1h")
    [chosen] = until("one has it", lambda: [worker for worker in workers if "version 2" in worker.output()])
    chosen.stop()
    until("another has it", lambda: sum("version 2" in worker.output() for worker in workers) == 2)
