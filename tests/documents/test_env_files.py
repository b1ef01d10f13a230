"""The format env: against python-dotenv on generated files, and beside the `.env` files that are texts.

ENV_SEEDS is the number of files.
"""

import io
import json
import os
import random
import shlex
import subprocess

import quorate
from documents_support import KEY, config, failure, key_flags, publish
from dotenv.parser import parse_stream
from migration_support import Nacos, cluster

PIECES = ["a", "1", "é", "true", " ", "\t", "#", " #", "=", "$B", "${B}", "\\", "\\n", "\\\\", "'", '"', "`", "\n"]


def generated(seed):
    pick = random.Random(seed).choice

    def line():
        quote, text = pick(["", "'", '"']), "".join(pick(PIECES) for _ in range(pick(range(5))))
        key = pick(["", "", "export ", "  "]) + pick(["A", "B_1", "c.d", "c", "export", "'e f'"])
        assignment = key + pick(["=", "=", " = ", "= "]) + quote + text + quote + pick(["", "", " ", " # note"])
        return pick([assignment] * 6 + ["", "# A=it's", key])

    return pick(["\n", "\r\n"]).join(["FIRST=1", line(), line(), line()]) + pick(["", "\n"])


def by_dotenv(text):
    """The values, or None if it skips a line."""
    bindings = list(parse_stream(io.StringIO(text, newline=None)))
    if any(binding.error for binding in bindings):
        return None
    return {binding.key: binding.value for binding in bindings if binding.value is not None}


def values(server, name):
    return json.loads(server.http(f"/v1/configs/{name}/content?values=true")[1])["values"]


def put(server, name, **fields):
    headers = {"Content-Type": "application/json"}
    status, said = server.http(f"/v1/configs/{name}", json.dumps(fields), method="PUT", headers=headers)
    assert status in (200, 400), said
    return status == 200


def test_generated_files_have_the_values_of_python_dotenv_also_when_they_are_written_again(servers):
    server = servers.start("serve", *key_flags(servers, KEY))
    assert put(server, "base.env", content="BASE=1")
    for seed in range(int(os.environ.get("ENV_SEEDS", "100"))):
        text, secret = generated(seed), "".join(random.Random(seed).choices([*PIECES, "\r"], k=4))
        expected = by_dotenv(text)
        assert (values(server, "a.env") if put(server, "a.env", content=text) else None) == expected, text
        if expected is None:
            continue
        text += "\nS=${secret:s} # kept"
        parents = ["base.env"] * (seed % 2)
        assert put(server, "b.env", content=text, secrets={"s": secret}, inherits=parents)
        written = json.loads(server.http("/v1/configs/b.env/content")[1])["content"]
        assert by_dotenv(written) == expected | {"S": secret} | ({"BASE": "1"} if parents else {}), written
        assert written.endswith(" # kept")


def test_a_merged_file_gives_each_reader_the_variables_of_its_files(servers, tmp_path):
    """ENV_READERS has a further command on each line, which prints the variables of the file in its last argument."""
    server = servers.start("serve")
    readers = [["sh", "-c", '. "$0"; export -p'], ["sh", "-ac", '. "$0"; export -p']]
    readers += [shlex.split(line) for line in os.environ.get("ENV_READERS", "").splitlines()]
    lines = [r'A="pa\$word"', r"B='\\files\shop'", "export C=1", 'D="$A-${C}" # note', r"E=a\ b", 'A="x\ny"', "C="]
    for seed in range(int(os.environ.get("ENV_SEEDS", "100")) // 10):
        parent, heir = ("\n".join(random.Random(2 * seed + side).choices(lines, k=3)) for side in range(2))
        assert put(server, "base.env", content=parent)
        assert put(server, ".env", content="\ufeff" + heir, inherits=["base.env"])
        (tmp_path / "merged").write_text(json.loads(server.http("/v1/configs/.env/content")[1])["content"])
        (tmp_path / "files").write_text(f"{parent}\n{heir}\n")
        assert by_dotenv((tmp_path / "merged").read_text()) == values(server, ".env")
        for reader in readers:
            merged, files = (
                subprocess.run([*reader, tmp_path / name], capture_output=True, check=True).stdout
                for name in ("merged", "files")
            )
            assert merged == files, (reader, parent, heir)


def test_dot_env_is_a_name_like_any_other(servers, tmp_path):
    server, source, copy = servers.start("serve"), tmp_path / "source", tmp_path / "copy"
    (source / "venv/.env").mkdir(parents=True)
    for name in ".env", ".env.local", "venv/.env/pyvenv.cfg":
        (source / name).write_text("A=1\n")
    assert "skipped .env.local" in config(server, "push", source).stderr
    config(server, "publish", source / ".env.local")
    assert values(server, ".env") == values(server, ".env.local") == {"A": "1"}
    config(server, "pull", copy)
    assert (copy / ".env").read_text() == "A=1\n" and not (copy / "venv").exists()
    with quorate.Client(server.client, cache_dir=tmp_path / "cache") as client:
        assert client.config(".env", document=True)["A"] == b"1"


def test_a_mistake_has_its_line_and_a_schema_reads_numbers(servers, tmp_path):
    server = servers.start("serve")
    for line, message in ("B='hunter2", "never closed"), ("B='a'hunter2", "closing quote"), ("B hunter2", "NAME=VALUE"):
        said = failure(publish(server, "a.env", f"A=1\n{line}\n", check=False))[1]
        assert "line 2: " in said and message in said and "hunter2" not in said
    (schema := tmp_path / "schema").write_text("properties: {PORT: {type: integer}, PIN: {type: string}}")
    publish(server, "app", "PORT=80\nPIN=1234", "--format", "env", "--schema", schema)
    assert "PORT" in failure(publish(server, "app", "PORT=http", check=False))[1]


def test_a_pushed_file_has_keys_and_a_text_stays_a_text(servers, tmp_path):
    server = servers.start("serve")
    publish(server, "text.env", "A=0\n", "--format", "text")
    (directory := tmp_path / "files").mkdir()
    (directory / "text.env").write_text("source other\n")
    (directory / "new.env").write_text("source other\n")
    assert "new.env: line 1" in failure(config(server, "push", directory, "--yes", check=False))[1]

    (directory / "new.env").write_text("B=2\n")
    config(server, "push", directory, "--yes")
    assert (values(server, "text.env"), values(server, "new.env")) == ({"content": "source other\n"}, {"B": "2"})
    config(server, "publish", directory / "new.env", "--name", "text.env")
    assert values(server, "text.env") == {"content": "B=2\n"}
    config(server, "publish", "--name", "text.env", "--format", "env")
    assert values(server, "text.env") == {"B": "2"}


def test_nacos_sees_a_text_and_keeps_the_format(servers):
    server = cluster(servers, 1)[0]
    nacos = Nacos(server.nacos)
    nacos.publish("theirs.env", "A=1", type="env")
    assert values(server, "theirs.env") == {"content": "A=1"}
    publish(server, "ours.env", "A=1")
    assert nacos.json("GET", "v3/admin/cs/config", dataId="ours.env")["data"]["type"] == "text"
    for content in "A=2", "A='3":
        nacos.publish("ours.env", content, type="text")
        assert (nacos.content("ours.env"), values(server, "ours.env")) == (content, {"A": "2"})
