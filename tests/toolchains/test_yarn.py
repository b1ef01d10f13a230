"""Yarn installs both tarballs without a registry, and a program loads their binaries."""

import os
from pathlib import Path

import pytest
from servers import run

PROGRAM = """
import { Client } from 'quorate';
import { startSandbox } from 'quorate-server';

const sandbox = await startSandbox();
const client = new Client();
await client.put('greeting', 'hello');
console.log(String((await client.get('greeting')).value));
await sandbox.stop();
"""


@pytest.mark.parametrize("package", ["yarn-1", "@yarnpkg/cli-dist"])
def test_yarn(installed, tmp_path, package):
    (tmp_path / "package.json").write_text('{"type": "module"}')
    (tmp_path / "program.mjs").write_text(PROGRAM)
    if package == "yarn-1":
        flags, settings = ["--offline"], {"YARN_CACHE_FOLDER": str(tmp_path / "cache")}
    else:
        flags, settings = [], {"YARN_ENABLE_NETWORK": "0", "YARN_GLOBAL_FOLDER": str(tmp_path / "cache")}
    yarn = "node", installed / "node_modules" / package / "bin/yarn.js"
    options = {"cwd": tmp_path, "env": os.environ | settings, "timeout": 500}
    run(*yarn, "add", *flags, *Path(os.environ["QUORATE_DIST"]).glob("quorate-*.tgz"), **options)
    assert "hello" in run(*yarn, "node", "program.mjs", **options).stdout.splitlines()
