"""Sends the same GETs through the adapters and through proxies, and counts those that no healthy instance answers.

Each contender has three instances of its own. Calls arrive as a Poisson process, whether or not earlier ones have
ended. After a warm-up, one instance is slow or hung, or two are dead or return 503; all stay registered. Calls count
from then on. The adapters have default settings, except that python-policy has the proxies' timeout per attempt as
its `try_timeout`, and those named *-hedge have a policy with `hedge`.
All programs run in a new network namespace.

To measure another build, give absolute paths in these variables:
  QUORATE_BINARY        the server
  QUORATE_NODE_PACKAGE  the npm package's directory
  PYTHONPATH            the directory that contains the Python package, in addition to tests/harness
"""

import argparse
import collections
import json
import math
import os
import random
import re
import signal
import string
import sys
import time
from pathlib import Path

from servers import ROOT, TIMEOUT, TOOLS, fetch, run, temporary_servers

HERE = Path(__file__).resolve().parent
NODE_PACKAGE = os.environ.get("QUORATE_NODE_PACKAGE", str(ROOT / "bindings/node"))
HEALTHY_SECONDS = 0.01

#: The number of faulty instances, and the signal that causes the fault.
SCENARIOS = {
    "one-slow": (1, signal.SIGUSR1),
    "one-hung": (1, signal.SIGSTOP),
    "two-dead": (2, signal.SIGKILL),
    "two-503": (2, signal.SIGUSR2),
}
ADAPTERS = {"python": [sys.executable, HERE / "caller.py"], "node": ["node", HERE / "caller.mjs"]}
ADAPTERS |= {name: ADAPTERS[name.split("-")[0]] for name in ("python-policy", "python-hedge", "node-hedge")}

Proxy = collections.namedtuple("Proxy", "command config_flag version_flag template method", defaults=[None])
HAPROXY_LIBRARIES = os.pathsep.join(map(str, (TOOLS / "haproxy/usr/lib").glob("*-linux-*")))
HAPROXY = ["env", f"LD_LIBRARY_PATH={HAPROXY_LIBRARIES}", TOOLS / "haproxy/usr/sbin/haproxy", "-db"]
NGINX = [TOOLS / "nginx/sbin/nginx", "-p", TOOLS / "nginx", "-e", "stderr"]
ENVOY = [TOOLS / "envoy/bin/envoy", "--concurrency", 1, "--disable-hot-restart", "--log-level", "warn"]
PROXIES = {
    "haproxy": Proxy(HAPROXY, "-f", "-v", "haproxy.cfg"),
    "nginx": Proxy(NGINX, "-c", "-v", "nginx.conf", "least_conn"),
    "nginx-least-time": Proxy(NGINX, "-c", "-v", "nginx.conf", "least_time header inflight"),
    "envoy": Proxy(ENVOY, "-c", "--version", "envoy.yaml"),
}


def parse_options(description=__doc__, scenarios=SCENARIOS, contenders=(*ADAPTERS, *PROXIES)):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, names in ("--scenarios", [*scenarios]), ("--contenders", [*contenders]):
        parser.add_argument(flag, nargs="+", choices=names, default=names, metavar="NAME", help="any of %(choices)s")
    parser.add_argument("--seed", type=int, default=1, help="selects the schedule and faulty instances (default: 1)")

    def positive(text):
        if not 0 < float(text) < math.inf:
            raise ValueError(text)
        return float(text)

    for flag, default, meaning in [
        ("--rate", 50, "calls per second"),
        ("--warm-up", 3, "seconds before the fault"),
        ("--duration", 30, "seconds of the fault"),
        ("--slow", 0.5, "seconds per request at a slow instance"),
        ("--timeout", 2, "seconds until the caller cancels a call"),
        ("--try-timeout", 1, "seconds until a proxy abandons an attempt and retries"),
    ]:
        parser.add_argument(flag, type=positive, default=default, metavar="N", help=f"{meaning} (default: {default})")
    return parser.parse_args()


def enter_network_namespace():
    if not os.environ.get("CALLS_ISOLATED"):
        command = ["unshare", "--map-root-user", "--net", sys.executable, *sys.argv]
        os.execvpe(command[0], command, os.environ | {"CALLS_ISOLATED": "1"})
    run("ip", "link", "set", "lo", "up")


def arrivals(generator, rate, start, duration):
    """The times of a Poisson process, given that it has exactly the expected number of calls."""
    return sorted(start + generator.uniform(0, duration) for _ in range(math.ceil(rate * duration)))


def wait_for_http(program, address):
    program.until(f"{program.log.stem} responds", lambda: fetch(f"http://{address}/")[0] == 200)


class Contender:
    """Three instances and their caller, with either a proxy or an adapter between them."""

    def __init__(self, servers, name, options):
        self.servers, self.name, self.options = servers, name, options
        self.results = servers.directory / f"{name}.json"
        self.addresses = [servers.address() for _ in range(3)]
        times = HEALTHY_SECONDS, options.slow, 1.5 * len(self.addresses) / options.rate
        self.instances = [
            servers.spawn(f"{name}-{n}", sys.executable, HERE / "instance.py", address, *times)
            for n, address in enumerate(self.addresses)
        ]

    def start_proxy(self):
        proxy, address, limit = PROXIES[self.name], self.servers.address(), self.options.try_timeout
        port, a, b, c = (each.split(":")[1] for each in [address, *self.addresses])
        values = dict(port=port, a=a, b=b, c=c, directory=self.servers.directory, method=proxy.method)
        template = string.Template((HERE / proxy.template).read_text())
        config = self.servers.directory / f"{self.name}-{proxy.template}"
        config.write_text(template.substitute(values, try_seconds=limit, try_ms=round(limit * 1000)))
        wait_for_http(self.servers.spawn(self.name, *proxy.command, proxy.config_flag, config), address)
        return address

    def start_registry(self):
        server = self.servers.start("serve")
        for address in self.addresses:
            path, body = f"/v1/services/shop/instances/{address}", json.dumps({"address": address, "ttl": "1h"})
            status, text = server.http(path, body, method="PUT", headers={"Content-Type": "application/json"})
            assert status in (200, 201), text
        calls = {"policy": {"try_timeout": f"{round(self.options.try_timeout * 1000)}ms"}, "hedge": {"hedge": True}}
        if call := calls.get(self.name.partition("-")[2]):
            policy = {"service": "shop", "call": call}
            status, text = server.http("/v1/policies", json.dumps(policy), headers={"Content-Type": "application/json"})
            assert status in (200, 201), text
        return server.client

    def start_caller(self, schedule):
        for instance, address in zip(self.instances, self.addresses, strict=True):
            wait_for_http(instance, address)
        if self.name in ADAPTERS:
            command = [*ADAPTERS[self.name], schedule, self.results, "http://shop/", self.start_registry()]
        else:
            command = [*ADAPTERS["python"], schedule, self.results, f"http://{self.start_proxy()}/"]
        self.caller = self.servers.spawn(f"{self.name}-caller", *command, env={"QUORATE_NODE_PACKAGE": NODE_PACKAGE})

    def wait_until_ready(self):
        self.caller.until(f"{self.name} is ready", lambda: "ready" in self.caller.output().splitlines())

    def calls(self, warm_up_calls):
        """Waits for the caller, and returns its calls during the fault."""
        code = self.caller.process.wait(self.options.duration + self.options.timeout + TIMEOUT)
        assert code == 0, f"the caller of {self.name} exited with {code}"
        calls = json.loads(self.results.read_text())
        # The warm-up's last calls can be in flight when the fault starts.
        control = {result for result, _, _ in calls[: warm_up_calls // 2]}
        assert control <= {"healthy"}, f"calls through {self.name} failed before the fault: {control}"
        return calls[warm_up_calls:]


def measure(scenario, options, result=Contender.calls):
    """Runs all contenders at the same time, and returns the `result` of each by name."""
    generator, (count, fault) = random.Random(options.seed), scenario
    warm_up = arrivals(generator, options.rate, 0, options.warm_up)
    counted = arrivals(generator, options.rate, options.warm_up, options.duration)
    faulty = generator.sample(range(3), count)
    with temporary_servers() as servers:
        schedule = servers.directory / "schedule.json"
        schedule.write_text(json.dumps({"times": warm_up + counted, "timeout": options.timeout}))
        contenders = [Contender(servers, name, options) for name in dict.fromkeys(options.contenders)]
        for contender in contenders:
            contender.start_caller(schedule)
        for contender in contenders:
            contender.wait_until_ready()
        for contender in contenders:
            contender.caller.process.send_signal(signal.SIGUSR2)
        time.sleep(options.warm_up)
        for contender in contenders:
            for index in faulty:
                contender.instances[index].process.send_signal(fault)
        return {contender.name: result(contender, len(warm_up)) for contender in contenders}


def p99_ms(seconds):
    return round(1000 * sorted(seconds)[math.ceil(0.99 * len(seconds)) - 1])


def print_row(*cells):
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def version(proxy):
    done = run(*proxy.command, proxy.version_flag)
    return re.search(r"\d+\.\d+\.\d+", done.stdout + done.stderr)[0]


def main():
    options = parse_options()
    enter_network_namespace()
    names = [f"{name} {version(PROXIES[name])}" if name in PROXIES else name for name in options.contenders]
    print(f"Contenders: {', '.join(names)}.")
    print(f"Seed {options.seed}: {options.rate:g} calls/s during a fault of {options.duration:g} s.")
    print(f"A healthy instance takes {HEALTHY_SECONDS:g} s, and a slow one {options.slow:g} s.")
    print(f"Callers cancel after {options.timeout:g} s, and proxies retry after {options.try_timeout:g} s.\n")
    columns = "scenario", "contender", "calls", "no healthy answer", "slow answers", "errors", "timeouts", "p99, ms"
    print_row(*columns)
    print_row(*["---"] * len(columns))
    lag = 0
    for scenario in options.scenarios:
        for name, calls in measure(SCENARIOS[scenario], options).items():
            results, durations, delays = zip(*calls, strict=True)
            missed = len(calls) - results.count("healthy")
            causes = map(results.count, ["slow", "error", "timeout"])
            print_row(scenario, name, len(calls), f"{missed} ({missed / len(calls):.2%})", *causes, p99_ms(durations))
            lag = max(lag, p99_ms(delays))
    print(f"\nThe p99 is of all calls, from their scheduled times. Each caller sent 99% within {lag} ms of those.")


if __name__ == "__main__":
    main()
