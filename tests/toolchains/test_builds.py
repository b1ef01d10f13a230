"""Jest, TypeScript and bundlers. A bundler's test applies the setting that the error message names."""

import json
import re
import shutil

import pytest
from servers import fetch

JEST = "jest", "--rootDir=jest", "--no-cache", "--runInBand", "--testTimeout=120000"


def test_jest_runs_several_files_in_one_process_and_finds_no_open_handle(project):
    output = project.run(*JEST, "--detectOpenHandles")
    assert "3 passed, 3 total" in output
    assert not re.search("open handle|warning", output, re.IGNORECASE), output
    project.assert_released()


def test_a_forced_exit_of_jest_releases_locks(project):
    project.run(*JEST, "--forceExit", "unclosed")
    project.assert_released()


@pytest.mark.parametrize("compiler", ["typescript", "typescript-5.2"])
def test_typescript_with_commonjs(project, compiler):
    options = "--module", "commonjs", "--target", "es2020", "--lib", "es2020", "--types", "node", "--strict"
    project.run("node", f"node_modules/{compiler}/bin/tsc", *options, "commonjs.ts")
    assert project.run("node", "commonjs.js") == "compiled\n"


def setting(tool, output):
    found = re.search(rf"Error: quorate has a native addon.* {tool}: ([^;\n]+)", output)
    assert found, output[-3000:]
    return found[1]


@pytest.mark.parametrize(("form", "bundle"), [("cjs", "bundle.cjs"), ("esm", "bundle.mjs")])
def test_esbuild(project, form, bundle):
    build = "esbuild", "bundled.mjs", "--bundle", "--platform=node", f"--format={form}", f"--outfile={bundle}"
    project.run(*build)
    project.run(*build, setting("esbuild", project.run("node", bundle, fails=True)))
    assert project.run("node", bundle) == "connected\n"


def test_webpack(project):
    project.run("node", "webpack.cjs", "")
    # Node.js prints the bundle's one line before the error, and drops what does not fit into a pipe.
    error = project.run("sh", "-c", "node bundle.cjs 2>error.txt || { cat error.txt; exit 1; }", fails=True)
    project.run("node", "webpack.cjs", setting("webpack", error))
    assert project.run("node", "bundle.cjs") == "connected\n"


@pytest.mark.parametrize("bundler", ["--turbopack", "--webpack"])
def test_the_standalone_output_of_next(project, servers, tmp_path, bundler):
    def build(more, **options):
        (project.directory / "next/next.config.js").write_text(f"module.exports = {{ output: 'standalone', {more} }};")
        return project.run("next", "build", "next", bundler, **options)

    build(setting("Next.js", build("", fails=True)))
    # Out of reach of the project's node_modules.
    deployed = shutil.move(project.directory / "next/.next/standalone", tmp_path / "deployed")
    host, port = servers.address().split(":")
    program = project.start("node", deployed / "next/server.js", HOSTNAME=host, PORT=port)
    url = f"http://{host}:{port}/"
    assert program.until("it serves", lambda: fetch(url)[0]) == 200
    assert json.loads(fetch(url)[1])["lease"] == "0"
