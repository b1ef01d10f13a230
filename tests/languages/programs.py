"""Builds the test programs that need a compiler."""

import os
import re
from pathlib import Path

from servers import ROOT, run

HERE = Path(__file__).parent
SPRING = ROOT / "bindings/jvm/spring/target"
#: The starter must work without its optional dependencies.
OPTIONAL = re.compile("webflux|feign|opentelemetry|context-propagation|health|actuator|valid|http-client|restclient")


def spring_program(source, directory):
    """Compiles a Spring Boot application, and returns its command."""
    jars = (SPRING / "test-classpath").read_text().split(":")
    needed = (jar for jar in jars if not OPTIONAL.search(Path(jar).name))
    class_path = ":".join([str(directory), str(SPRING / "classes"), *needed])
    short_lived = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms512m", "-XX:MetaspaceSize=256m"]
    options = [f"-J{flag}" for flag in short_lived]
    run("javac", *options, "-proc:none", "-cp", class_path, "-d", directory, source, timeout=300)
    library = f"-Dquorate.library={ROOT}/target/debug/libquorate_jvm.so"
    return ["java", *short_lived, library, "-cp", class_path, source.stem]


def go_program(package, output):
    """Compiles a package of the module in `go`, and returns its command."""
    libraries = {"PKG_CONFIG_PATH": str(ROOT / "target/debug/c/lib/pkgconfig")}
    run("go", "build", "-o", output, package, cwd=HERE / "go", env=os.environ | libraries, timeout=600)
    return [output]
