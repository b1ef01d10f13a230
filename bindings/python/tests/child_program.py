"""What the fixture `program` starts."""

import subprocess
import sys

#: As from a terminal: a shell starts jobs in the background with Ctrl-C ignored, and they pass it on.
FROM_TERMINAL = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"


class Program:
    """A Python program, run as a process; it says lines and is told lines."""

    def __init__(self, code: str, *arguments: str) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-c", FROM_TERMINAL + code, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def line(self) -> str:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line:
            _, errors = self.process.communicate(timeout=40)
            raise AssertionError(f"the program ended: {errors}")
        return line.strip()

    def end(self, within: float = 40) -> tuple[int, str, str]:
        """Its exit code, and what else it said on both streams."""
        output, errors = self.process.communicate(timeout=within)
        return self.process.returncode, output, errors
