"""Runs a page's shell blocks, or one program, and checks the result."""

import functools
import json
import os
import shlex
import subprocess
import time
from contextlib import closing
from pathlib import Path

from batch import Batch
from pages import BATCHED, ROOT, Example
from sandbox import TIMEOUT, Addresses, Sandbox

#: The crates that a Rust example may use.
CRATES = {"quorate", "tokio", "futures", "reqwest", "axum"}
#: The server has another version of this crate than the SDK's adapter.
SERVERS_REQWEST = "#reqwest@0.12."


def run_shell(blocks: list[Example], directory: Path, user: dict[str, str] | None = None) -> None:
    with closing(Sandbox(directory, Addresses("\n".join(block.code for block in blocks)), user)) as sandbox:
        for block in blocks:
            if block.directive == "file":
                (sandbox.work / block.argument).write_text(sandbox.addresses.localize(block.code))
                continue
            code = f"{{\n{block.code}}} &" if block.directive == "background" else block.code
            deadline = time.monotonic() + (TIMEOUT if block.directive == "retry" else 0)
            while failure := _failure(block, *sandbox.run(code)):
                assert time.monotonic() < deadline, failure
                time.sleep(0.1)


def run_program(program: Example, directory: Path, batch: Batch) -> None:
    where = f"{program.page}:{program.line}"
    command = batch.command(program) if program.language in BATCHED else None
    if program.directive == "compile":
        return
    assert "127.0.0.1:2379" in program.code, f"{where}: name the server, 127.0.0.1:2379"
    addresses = batch.addresses[program] if command else Addresses(program.code)
    with closing(Sandbox(directory, addresses)) as sandbox:
        sandbox.run("quorate serve &")
        command = command or _build(program, sandbox)
        status, output = sandbox.run(f"ready 127.0.0.1:2379; {command} 2>../stderr")
        errors = addresses.read(directory / "stderr")
    failure = _failure(program, status, output)
    assert not failure, f"{failure}{errors}"
    assert not errors, f"{where}: wrote to stderr:\n{errors}"
    assert output, f"{where}: printed nothing"


def _failure(example: Example, status: int, output: str) -> str | None:
    if (status != 0) != (example.directive == "fails"):
        problem = f"exit status {status}"
    elif missing := example.missing_from(output):
        problem = f"the output lacks {missing!r}"
    else:
        return None
    return f"{example.page}:{example.line}: {problem}\n{example.code}\noutput:\n{output}"


def _build(program: Example, sandbox: Sandbox) -> str:
    """Saves and compiles a program, and returns the command that runs it."""
    extension = {"python": "py", "js": "mjs", "rust": "rs", "c": "c"}[program.language]
    source = sandbox.work / f"example.{extension}"
    source.write_text(sandbox.addresses.localize(program.code))
    if program.language == "python":
        return f"python3 {source.name}"
    if program.language == "js":
        return f"node {source.name}"
    if program.language == "rust":
        compiler = ["rustc", "--edition=2024", "-Dwarnings", "-Cstrip=debuginfo", *_crates()]
    else:
        prefix = ROOT / "target/debug/c"
        compiler = ["gcc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-pedantic"]
        compiler += [f"-I{prefix}/include", f"-I{program.page.parent}", f"-L{prefix}/lib"]
        compiler += [f"-Wl,-rpath,{prefix}/lib", "-lquorate"]
    # The source precedes the libraries, for the linker. ROOT selects the Rust toolchain.
    _output_of([compiler[0], str(source), "-o", str(source.with_suffix("")), *compiler[1:]])
    return "./example"


@functools.cache
def _crates() -> list[str]:
    """Flags that give rustc the libraries of the Makefile's test build, so nothing is rebuilt."""
    make = ["make", "--no-print-directory", "--eval=selection: ; @echo $(RUST)", "selection"]
    # `--examples` enables the features of dev-dependencies without building the tests.
    cargo = [os.environ.get("CARGO", "cargo"), "build", "--locked", "--lib", "--examples"]
    cargo += ["--message-format=json"]
    flags = [f"-Ldependency={ROOT}/target/debug/deps"]
    for line in _output_of(cargo + shlex.split(_output_of(make))).splitlines():
        message = json.loads(line)
        is_artifact = message["reason"] == "compiler-artifact"
        if is_artifact and message["target"]["name"] in CRATES and SERVERS_REQWEST not in message["package_id"]:
            libraries = [file for file in message["filenames"] if file.endswith(".rlib")]
            flags += [f"--extern={message['target']['name']}={file}" for file in libraries]
    return flags


def _output_of(command: list[str]) -> str:
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout
