"""The Maven repository's archive: the README's programs run from an empty project."""

import os
import re
import zipfile
from pathlib import Path

import pytest
from native import readme_block, unpack
from sdk_user import REPOSITORY, User

README = REPOSITORY / "bindings/jvm/README.md"
SDK = REPOSITORY / "bindings/jvm/sdk"
JAVA = ["java", "-XX:TieredStopAtLevel=1"]

pytestmark = pytest.mark.full

POM = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId><artifactId>example</artifactId><version>1</version>
  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <kotlin.compiler.daemon>false</kotlin.compiler.daemon>
  </properties>
  <repositories><repository>
    <id>quorate</id><url>{url}</url><releases><checksumPolicy>fail</checksumPolicy></releases>
  </repository></repositories>
  <dependencies>{dependencies}</dependencies>
  <build><plugins>
    <plugin><artifactId>maven-compiler-plugin</artifactId><version>3.14.1</version></plugin>
    <plugin><artifactId>maven-dependency-plugin</artifactId><version>3.8.1</version></plugin>
    <plugin>
      <groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-maven-plugin</artifactId><version>2.2.21</version>
    </plugin>
  </plugins></build>
</project>"""


@pytest.fixture(scope="module")
def maven_repository(artifact, tmp_path_factory):
    return unpack(artifact("quorate-maven-*.tar.gz"), tmp_path_factory.mktemp("maven"))


@pytest.fixture(scope="module")
def version(maven_repository):
    return maven_repository.name.removeprefix("quorate-maven-")


@pytest.fixture(scope="module")
def jar(maven_repository, version):
    return maven_repository / f"io/quorate/quorate/{version}/quorate-{version}.jar"


@pytest.fixture
def user(tmp_path, user_environment):
    return User(tmp_path, user_environment)


@pytest.fixture
def maven(user, maven_repository):
    """Runs Maven's goals in a new project, and returns the project's class path."""
    # A local repository that shares all earlier downloads, but has no Quorate and leaves none behind.
    shared, local = Path.home() / ".m2/repository", user.directory / "m2"
    (local / "io").mkdir(parents=True)
    for path in [*shared.iterdir(), *shared.glob("io/*")]:
        if path not in (shared / "io", shared / "io/quorate"):
            (local / path.relative_to(shared)).symlink_to(path)

    def run(dependencies, *goals):
        (user.directory / "pom.xml").write_text(POM.format(url=maven_repository.as_uri(), dependencies=dependencies))
        options = ["-B", "-q", f"-Dmaven.repo.local={local}", "-Dmdep.outputFile=classpath"]
        user.run("mvn", *options, *goals, "dependency:build-classpath", timeout=900)
        return f"target/classes:{(user.directory / 'classpath').read_text()}"

    return run


def test_the_jar_loads_its_own_library(user, jar, packaged_server):
    class_path = f"{jar}:{(SDK / 'target/classpath').read_text()}"
    with user.first_example(README, "java", "Example.java", [packaged_server]) as check:
        check(user.run(*JAVA, f"-Djava.io.tmpdir={user.temporary}", "-cp", class_path, "Example.java"))
    assert not list(user.temporary.glob("quorate*"))


def test_the_jar_has_its_licence_and_sources(jar):
    with zipfile.ZipFile(jar) as classes, zipfile.ZipFile(jar.with_stem(f"{jar.stem}-sources")) as sources:
        assert b"Apache License" in classes.read("META-INF/LICENSE")
        notices = classes.read("META-INF/THIRD-PARTY-NOTICES").decode()
        assert re.search(r"^uniffi_core \S+ \(MPL-2\.0\) https://", notices, re.MULTILINE)
        assert "Copyright (c) Tokio Contributors" in notices
        assert "io/quorate/QuorateClient.java" in sources.namelist()


def test_a_java_project_runs_the_readme_example(user, maven, packaged_server):
    main = re.search(r"public class (\w+)", readme_block(README, "java"))[1]
    with user.first_example(README, "java", f"src/main/java/{main}.java", [packaged_server]) as check:
        check(user.run(*JAVA, "-cp", maven(readme_block(README, "xml"), "compile"), main))


def test_a_project_with_the_oldest_supported_kotlin_runs_the_readme_example(user, maven, packaged_server):
    with user.first_example(README, "kotlin", "src/main/java/Example.kt", [packaged_server]) as check:
        check(user.run(*JAVA, "-cp", maven(readme_block(README, "xml"), "kotlin:compile"), "ExampleKt"))


@pytest.mark.parametrize("name", ["quorate-grpc", "quorate-spring-boot-starter"])
def test_an_integration_brings_the_sdk(maven, version, name):
    dependency = f"<groupId>io.quorate</groupId><artifactId>{name}</artifactId><version>{version}</version>"
    jars = {os.path.basename(each) for each in maven(f"<dependency>{dependency}</dependency>").split(":")}
    assert {each for each in jars if each.startswith("quorate")} == {f"{name}-{version}.jar", f"quorate-{version}.jar"}
