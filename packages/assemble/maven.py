"""The JVM SDK as a Maven repository in an archive: the jars that `make jvm` built, with the native libraries added."""

import hashlib
import shutil
import tempfile
import time
import zipfile
from collections.abc import Mapping
from pathlib import Path
from xml.etree import ElementTree

from . import notices
from .build import REPOSITORY, Build
from .tarball import TIMESTAMP, write_tarball

SOURCE = REPOSITORY / "bindings/jvm"
LICENCE = {"META-INF/LICENSE": REPOSITORY / "LICENSE"}


def assemble(build: Build) -> None:
    if build.quick:
        return
    libraries = {_resource(f"linux-{each.arch}", each.jvm_library): each.jvm_library for each in build.binaries}
    with tempfile.TemporaryDirectory() as scratch:
        top = Path(scratch, f"quorate-maven-{build.version}")
        native = libraries | _notices(Path(scratch))
        modules = {each.text or "" for each in ElementTree.parse(SOURCE / "pom.xml").iterfind("{*}modules/{*}module")}
        # The classes of `native` are part of the SDK's jar.
        for module in {".", *modules} - {"native"}:
            _add_module(build, SOURCE / module, top, native if module == "sdk" else {})
        for path in [path for path in top.rglob("*") if path.is_file()]:
            Path(f"{path}.sha1").write_text(hashlib.sha1(path.read_bytes()).hexdigest())
        shutil.copy(SOURCE / "README.md", top)
        shutil.copy(REPOSITORY / "LICENSE", top)
        write_tarball(build, top)


def write_native_jar(build: Build, platform: str, library: Path) -> None:
    """Writes a jar with one more platform's library, which the SDK finds on the class path."""
    jar = build.out / f"quorate-native-{build.version}-{platform}.jar"
    with tempfile.TemporaryDirectory() as scratch:
        _add_to_jar(jar, LICENCE | _notices(Path(scratch)) | {_resource(platform, library): library})


def _notices(scratch: Path) -> dict[str, Path]:
    """UniFFI's entry also covers the classes that it generates, which are in the same jar."""
    return {f"META-INF/{notices.FILE_NAME}": notices.write(scratch, "quorate-jvm")}


def _resource(platform: str, library: Path) -> str:
    """As in io.quorate.internal.NativeLibrary."""
    return f"io/quorate/native/{platform}/{library.name}"


def _add_module(build: Build, module: Path, top: Path, more_files: Mapping[str, Path]) -> None:
    pom = ElementTree.parse(module / "pom.xml")
    artifact = pom.findtext("{*}artifactId", "")
    if (pom.findtext("{*}version") or pom.findtext("{*}parent/{*}version")) != build.version:
        raise SystemExit(f"{module}/pom.xml: set the version to {build.version}, as in Cargo.toml")
    name, directory = f"{artifact}-{build.version}", top / "io/quorate" / artifact / build.version
    directory.mkdir(parents=True)
    shutil.copy(module / "pom.xml", directory / f"{name}.pom")
    if pom.findtext("{*}packaging") == "pom":
        return
    jar = module / f"target/{name}.jar"
    if not jar.exists():
        raise SystemExit(f"{jar} is missing; `make jvm` builds it")
    shutil.copy(jar, directory)
    _add_to_jar(directory / jar.name, {**LICENCE, **more_files})
    roots = [module / "src/main/java", module / "src/main/kotlin"]
    sources = {str(path.relative_to(root)): path for root in roots for path in root.rglob("*") if path.is_file()}
    _add_to_jar(directory / f"{name}-sources.jar", LICENCE | sources)


def _add_to_jar(jar: Path, files: Mapping[str, Path]) -> None:
    with zipfile.ZipFile(jar, "a") as archive:
        for name, path in sorted(files.items()):
            entry = zipfile.ZipInfo(name, time.gmtime(TIMESTAMP)[:6])
            entry.external_attr = 0o644 << 16
            archive.writestr(entry, path.read_bytes(), zipfile.ZIP_DEFLATED)
