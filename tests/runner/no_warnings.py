"""Reads cargo's JSON messages, prints the warnings and errors among them, and fails if there is one."""

import json
import sys

messages = (json.loads(line) for line in sys.stdin if line.startswith("{"))
found = [message["message"]["rendered"] for message in messages if message["reason"] == "compiler-message"]
# A crate is compiled as a library and as its unit tests, with the same warnings.
sys.stderr.writelines(dict.fromkeys(found))
sys.exit("Clippy or the compiler has warnings." if found else 0)
