"""Compiles all Java, Kotlin or Go examples in one run, because starting these compilers costs more than an example."""

import functools
import os
import re
import shlex
import subprocess
from pathlib import Path

from pages import BATCHED, ROOT, Example
from sandbox import Addresses

JVM = ROOT / "bindings/jvm"
#: For the compilers; as JVM_TOOL in bindings/jvm/jvm.mk.
SHORT_LIVED = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms1g", "-XX:MetaspaceSize=512m"]
SHORT_LIVED += ["-XX:-PrintWarnings", "-Xverify:none"]
#: The options of the conformance driver, which load the SDK's classes from an archive.
QUICK_START = ROOT / "target/debug/performer-jvm/options"

GO_MAIN = """package main

import "os"
{imports}

func main() {{ map[string]func(){{{table}}}[os.Args[1]]() }}
"""


class Batch:
    def __init__(self, programs: list[Example], directory: Path) -> None:
        self.directory = directory
        #: Each example gets a package of its own.
        self.packages = {each: f"example{n}" for n, each in enumerate(programs) if each.language in BATCHED}
        self.addresses = {each: Addresses(each.code) for each in self.packages}
        self.errors: dict[str, str] = {}

    def command(self, program: Example) -> str:
        """Compiles the examples of the program's language, once, and returns the command that runs this one."""
        language, package = program.language, self.packages[program]
        out = self.directory / language
        if language not in self.errors:
            sources = [self._save(each) for each in self.packages if each.language == language]
            self.errors[language] = self._with_page_names(COMPILERS[language](sources, out))
        assert not self.errors[language], self.errors[language]
        if language == "go":
            return shlex.join([str(out / "examples"), package])
        main = _class_name(program) + ("Kt" if language == "kotlin" else "")
        options = QUICK_START.read_text().split()
        # The archive applies only if its class path comes first.
        options[options.index("-cp") + 1] += f":{out}:{_class_path()}"
        return shlex.join(["java", *options, f"{package}.{main}"])

    def close(self) -> None:
        for addresses in self.addresses.values():
            addresses.close()

    def _save(self, program: Example) -> Path:
        """Writes the source file, in which the code has the line numbers that it has in the page."""
        package, code = self.packages[program], self.addresses[program].localize(program.code)
        if program.language == "go":
            name = "example.go"
            code = "//\n" * (program.line - 1) + "\n" + re.sub(r"(?m)^package main$", f"package {package}", code)
        else:
            name = f"{_class_name(program)}.{'java' if program.language == 'java' else 'kt'}"
            code = f"package {package};" + "\n" * program.line + code
        source = self.directory / program.language / package / name
        source.parent.mkdir(parents=True)
        source.write_text(code)
        return source

    def _with_page_names(self, errors: str) -> str:
        for program, package in self.packages.items():
            errors = re.sub(rf"\S*\b{package}/\w+\.\w+(:\d+)?(:\d+)?", rf"{program.page}\1", errors)
        return errors


def _class_name(program: Example) -> str:
    public = re.search(r"^public (?:final )?(?:class|record|interface) (\w+)", program.code, re.MULTILINE)
    return public[1] if public else "Example"


@functools.cache
def _class_path() -> str:
    """Every module of the JVM SDK, with its dependencies."""
    lists = sorted(JVM.glob("*/target/classpath"))
    entries = [entry for each in lists for entry in (str(each.with_name("classes")), *each.read_text().split(":"))]
    return ":".join(dict.fromkeys(entries))


def _errors_of(command: list[str | Path], directory: Path, **variables: str) -> str:
    result = subprocess.run(command, cwd=directory, env=os.environ | variables, capture_output=True, text=True)
    return f"{command[0]} failed:\n{result.stdout}{result.stderr}" if result.returncode else ""


def _compile_java(sources: list[Path], out: Path) -> str:
    # The other warnings are about the libraries' jars, and about a `try` that only holds a lock.
    options = ["-Xlint:all,-try,-path,-classfile", "-Werror", "-proc:none", "-encoding", "UTF-8"]
    options += [f"-J{flag}" for flag in SHORT_LIVED]
    return _errors_of(["javac", *options, "-cp", _class_path(), "-d", out, *sources], out)


def _compile_kotlin(sources: list[Path], out: Path) -> str:
    jars = ROOT / "target/kotlinc.classpath"
    assert jars.exists(), "the Kotlin compiler is missing: run `make test-docs`"
    compiler = ["java", *SHORT_LIVED, "-cp", jars.read_text(), "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler"]
    options = ["-Werror", "-no-stdlib", "-no-reflect", "-jvm-target", "17"]
    return _errors_of([*compiler, *options, "-cp", _class_path(), "-d", out, *sources], out)


def _compile_go(sources: list[Path], out: Path) -> str:
    """Links one executable, whose argument names the example to run."""
    if unformatted := subprocess.run(["gofmt", "-d", *sources], capture_output=True, text=True).stdout:
        return f"gofmt would change:\n{unformatted}"
    imports, table = [], []
    for source in sources:
        package = source.parent.name
        if "\nfunc main() {" not in source.read_text():
            imports.append(f'import _ "examples/{package}"')
        else:
            source.with_name("export.go").write_text(f"package {package}\n\nvar Main = main\n")
            imports.append(f'import "examples/{package}"')
            table.append(f'"{package}": {package}.Main')
    (out / "main.go").write_text(GO_MAIN.format(imports="\n".join(imports), table=", ".join(table)))
    modules = [module.parent for module in ROOT.glob("bindings/go/**/go.mod")]
    libraries = {"PKG_CONFIG_PATH": str(ROOT / "target/debug/c/lib/pkgconfig")}
    return (
        _errors_of(["go", "mod", "init", "examples"], out)
        or _errors_of(["go", "work", "init", ".", *modules], out)
        or _errors_of(["go", "build", "-ldflags=-s", "."], out, **libraries)
    )


COMPILERS = {"java": _compile_java, "kotlin": _compile_kotlin, "go": _compile_go}
