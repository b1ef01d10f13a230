"""Private mount, network and PID namespaces, in which a test can use fixed ports and paths. They need root."""

import os
import signal
import subprocess

from servers import until

#: Seconds that anything may take, also emulated on a busy machine.
TIMEOUT = 120
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8"}


def innermost(process):
    """The PID of the program that a chain of `nsenter` and `unshare` has started."""
    pid = process.pid
    while children := subprocess.run(["pgrep", "-P", str(pid)], capture_output=True).stdout.split():
        pid = int(children[0])
    return pid


def terminate(process):
    """Sends SIGTERM to the program, and returns its exit code."""
    os.kill(innermost(process), signal.SIGTERM)
    return process.wait(TIMEOUT)


def until_success(attempt):
    """Repeats a function that runs a command until the command succeeds, and returns its output."""
    # In a list, because empty output is a success too.
    return until("the command succeeds", lambda: [attempt()], TIMEOUT, ignoring=subprocess.CalledProcessError)[0]


class PrivateMachine:
    """Leaving the `with` block ends its processes and removes its mounts."""

    def __init__(self):
        assert os.geteuid() == 0, "this test creates namespaces and changes users: run it as root"
        unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        # PID 1 ends with its input, so also when the test is killed.
        init = ["sh", "-c", "ip link set lo up && echo ready && exec cat"]
        self._init = subprocess.Popen([*unshare, *init], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT)
        assert self._init.stdout.readline() == b"ready\n"
        self.pid = innermost(self._init)
        self._prefix = ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid"]
        self._started = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._init.communicate(timeout=TIMEOUT)
        for process in self._started:
            process.wait(TIMEOUT)

    def change_root(self, directory):
        """Runs all later commands in this root directory."""
        self._prefix += ["chroot", directory]

    def start(self, *command, **options):
        process = subprocess.Popen([*self._prefix, *command], stdin=subprocess.DEVNULL, env=ENVIRONMENT, **options)
        self._started.append(process)
        return process

    def run(self, *command):
        """Returns the output of a command that must succeed."""
        return subprocess.check_output(
            [*self._prefix, *command], stdin=subprocess.DEVNULL, env=ENVIRONMENT, text=True, timeout=TIMEOUT
        )

    def fail(self, *command):
        """Returns the error output of a command that must fail."""
        process = self.start(*command, stderr=subprocess.PIPE, text=True)
        errors = process.communicate(timeout=TIMEOUT)[1]
        assert process.returncode != 0, f"{command} succeeded"
        return errors

    def shell(self, script):
        return self.run("sh", "-ec", script)
