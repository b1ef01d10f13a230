"""Measures what hedging costs a service that has no faulty instance: extra requests, and goodput.

The setup is that of run.py. After the warm-up, all instances are either uneven, with a heavy tail of latencies, or
overloaded, with a queue each and a capacity of two thirds of the calls. Goodput is the calls that succeed in time.
"""

import signal

from run import enter_network_namespace, measure, p99_ms, parse_options, print_row
from servers import fetch

LOADS = {"uneven": (3, signal.SIGALRM), "overloaded": (3, signal.SIGHUP)}
CONTENDERS = ["python", "python-hedge", "node", "node-hedge"]


def calls_and_requests(contender, warm_up_calls):
    calls = contender.calls(warm_up_calls)
    return calls, sum(int(fetch(f"http://{address}/count")[1]) for address in contender.addresses)


def main():
    options = parse_options(__doc__, LOADS, CONTENDERS)
    enter_network_namespace()
    columns = "load", "contender", "calls", "requests", "goodput", "p99, ms"
    print_row(*columns)
    print_row(*["---"] * len(columns))
    for load in options.scenarios:
        for name, (calls, requests) in measure(LOADS[load], options, calls_and_requests).items():
            results, durations, _ = zip(*calls, strict=True)
            extra = f"{requests} ({requests / len(calls) - 1:+.1%})"
            print_row(load, name, len(calls), extra, results.count("healthy"), p99_ms(durations))


if __name__ == "__main__":
    main()
