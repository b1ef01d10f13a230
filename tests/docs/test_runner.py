"""The runner fails on broken examples, and leaves no process behind."""

import socket
from contextlib import closing

import pytest
from batch import Batch
from example_runner import run_program, run_shell
from pages import examples
from sandbox import Addresses, Sandbox


def sh(code, directive=""):
    return block("sh", code, directive)


def block(language, code, directive=""):
    return (f"<!-- test: {directive} -->\n" if directive else "") + f"```{language}\n{code}\n```\n"


def python(code):
    return block("python", f"# 127.0.0.1:2379\n{code}")


def output(text):
    return block("text", text, "output")


def run(text, directory):
    page = directory / "page.md"
    page.write_text(text)
    found = examples(page)
    if found and found[0].is_program:
        with closing(Batch(found, directory)) as batch:
            run_program(found[0], directory, batch)
    else:
        run_shell(found, directory)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (sh("false\ntrue"), "exit status 1"),
        (sh("true") + sh("false\ntrue"), "page.md:4: exit status 1"),
        (sh("true", "fails"), "exit status 0"),
        (sh("exit"), "exited"),
        (sh("echo a; echo b") + output("b\na"), "lacks 'a'"),
        (sh("echo ab") + output("a"), "lacks 'a'"),
        (sh("true", "skip"), "needs a reason"),
        (sh("true", "retyr"), "not a directive"),
        (block("bash", "true"), "unknown language"),
        (python("print(1); raise SystemExit(3)"), "exit status 3"),
        (python("import sys; print(1); print(2, file=sys.stderr)"), "wrote to stderr"),
        (python("pass"), "printed nothing"),
        (python("print(1)") + python("print(2)") + output("2"), "lacks '2'"),
        (block("c", "// 127.0.0.1:2379\nint main(void) { int unused; }"), "unused"),
        (block("python", "print(1)", "compile"), "not a directive"),
    ],
    ids=lambda value: "page" if "```" in value else value,
)
def test_a_broken_example_fails(text, message, tmp_path):
    with pytest.raises(AssertionError, match=message):
        run(text, tmp_path)


@pytest.mark.parametrize(
    ("language", "code", "message"),
    [
        ("java", "class A { java.util.List raw; }", r"page.md:3: warning: \[rawtypes"),
        ("go", "package main\n\nfunc f() { unused := 1 }", "page.md:5: declared and not used"),
        ("go", "package   main", "gofmt"),
    ],
    ids=["java", "go", "gofmt"],
)
def test_an_example_that_does_not_compile_fails(language, code, message, tmp_path):
    with pytest.raises(AssertionError, match=message):
        run(block(language, code, "compile"), tmp_path)


def test_directives(tmp_path):
    run(
        "<!-- test: run name=world -->\n"
        + sh("false", "skip it would fail")
        + block("toml", "hello", "file greeting")
        + sh("sleep 600", "background")
        + sh("false\ntrue", "fails")
        + sh("echo >>tries\nwc -l <tries", "retry")
        + output("3")
        + sh('echo "$(cat greeting)   $name at 10.0.0.1:8080, today"')
        + output("hello world at 10.0.0.1:8080, ..."),
        tmp_path,
    )


def test_a_server_uses_free_ports_and_is_killed(tmp_path):
    with closing(Sandbox(tmp_path, Addresses(""))) as sandbox:
        status, _ = sandbox.run("quorate serve & ready 127.0.0.1:2379; etcdctl put a b")
        assert status == 0
        address = ("127.0.0.1", int(sandbox.addresses.ports["2379"]))
        socket.create_connection(address).close()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(address)
