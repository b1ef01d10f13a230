"""Starts a Quorate server and the shop on free loopback ports, and stops them on Ctrl-C."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import quorate

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
TIMEOUT = 60

cleanup = ExitStack()


def free_address() -> str:
    """The port stays reserved by a socket that does not listen."""
    reserved = cleanup.enter_context(socket.socket())
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{reserved.getsockname()[1]}"


def start(name: str, command: str, ready: Callable[[], object] = lambda: True, **env: str) -> None:
    # In a session of its own, Ctrl-C does not reach it, so the server can stop last.
    process = subprocess.Popen(command.split(), env=os.environ | env, start_new_session=True)
    cleanup.callback(stop, process)
    deadline = time.monotonic() + TIMEOUT
    while not ready():
        if process.poll() is not None or time.monotonic() > deadline:
            sys.exit(f"{name} did not start; see its output above")
        time.sleep(0.1)
    print(f"{name} is process {process.pid}: {command}", flush=True)


def start_service(client: quorate.Client, name: str, command: str) -> str:
    address = free_address()
    command = command.format(address=address, port=address.split(":")[1])
    start(name, command, lambda: client.discover(name).instances, ADDRESS=address)
    return address


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(TIMEOUT)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)


def exit_once(*_: object) -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit()


def main() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, exit_once)
    os.chdir(Path(__file__).parent)
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"

    scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
    server, ready = free_address(), scratch / "ready"
    serve = f"quorate serve --listen-client {server} --listen-peer {free_address()} --log-level warn"
    start("quorate", serve, ready.exists, QUORATE_DATA_DIR=str(scratch / "data"), QUORATE_READY_FILE=str(ready))
    os.environ["QUORATE_ENDPOINTS"] = server

    with quorate.Client() as client:
        start_service(client, "pricing", "uvicorn pricing:app --port {port} --log-level warning")
        start_service(client, "orders", "gunicorn orders --bind {address} --workers 2 --no-control-socket")
        storefront = start_service(client, "storefront", "node storefront.mjs")
    start("ledger", "./ledger")
    start("ledger", "./ledger")

    order = """-H 'Content-Type: application/json' -d '{"item": "tea", "quantity": 2}'"""
    print(f"\nPlace an order:  curl http://{storefront}/orders {order}")
    print(f"Web console:     http://{server}/ui/\nCtrl-C stops the shop.\n", flush=True)
    signal.pause()


if __name__ == "__main__":
    with cleanup:
        main()
