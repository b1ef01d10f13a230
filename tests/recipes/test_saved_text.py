"""Every command that reads text, with that text as editors and shells save it."""

import base64
import hashlib
import itertools
import json
import subprocess

import pytest
from servers import QUORATE, TIMEOUT

#: Each turns a text with LF line ends into the bytes of a file.
FORMS = {
    "utf-8": str.encode,
    "utf-8-bom": lambda text: text.encode("utf-8-sig"),
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "no-final-line-end": lambda text: text.rstrip("\n").encode(),
    "empty-last-lines": lambda text: f"{text}\n\n".encode(),
    "powershell": lambda text: ("\ufeff" + text.replace("\n", "\r\n")).encode("utf-16-le"),
    "utf-16-be": lambda text: f"\ufeff{text}".encode("utf-16-be"),
}
#: In UTF-16, one byte of U+010A is that of a line feed.
WORD = "caf\u00e9 \u010a\U0001f511"
POLICY = "# caf\u00e9\nservice: {name}\nlanes:\n  label: stage\n"
GATEWAY = "# caf\u00e9\ngateway: {name}\nhosts:\n  - names: [a.example.com]\n    routes:\n      - service: web\n"
NAMES = (f"n{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def server(module_servers):
    server = module_servers.start("serve", "--bcrypt-cost", "4")
    server.quorate("user", "add", "root", stdin=WORD)
    server.quorate("auth", "enable", "--user", "root", "--password-file", "-", stdin=WORD)
    return server


class Case:
    """One form of text, and a name that no other case uses."""

    def __init__(self, server, directory, form):
        self.server, self.directory, self.form, self.name = server, directory, form, next(NAMES)

    def file(self, text):
        path = self.directory / next(NAMES)
        path.write_bytes(self.form(text))
        return path

    def run(self, *line, stdin=b"", code=0, **env):
        """Returns stdout, or stderr after a failure. The user is root unless `env` names another."""
        env = {"QUORATE_ENDPOINTS": self.server.url, "QUORATE_REQUEST_TIMEOUT": str(TIMEOUT)} | (
            env or {"QUORATE_USER": "root", "QUORATE_PASSWORD": WORD}
        )
        done = subprocess.run([QUORATE, *map(str, line)], input=stdin, env=env, capture_output=True, timeout=TIMEOUT)
        assert done.returncode == code, done.stderr
        return (done.stderr if code else done.stdout).decode()

    def sources(self, text):
        """The argument and stdin for a file, and for a pipe."""
        return [(self.file(text), b""), ("-", self.form(text))]

    def has_password(self, user):
        return user in self.run("auth", "whoami", QUORATE_USER=user, QUORATE_PASSWORD=WORD)


def queue_lines(case):
    assert case.run("queue", "put", case.name, "--lines", stdin=case.form(f"a.png\n\n{WORD}\n")) == "2 added\n"
    assert case.run("queue", "run", case.name, "--timeout", 0, "--", "cat") == f"a.png{WORD}"


def config_import(case):
    for number, (source, stdin) in enumerate(case.sources(f'\n{{\n"a": "{WORD}",\n"b": ""\n}}\n')):
        case.run("config", "import", f"{case.name}/{number}", source, stdin=stdin)
        assert json.loads(case.run("config", "export", f"{case.name}/{number}")) == {"a": WORD, "b": ""}


def policy(case):
    text = POLICY.format(name=case.name)
    for source, stdin in case.sources(text):
        case.run("policy", "validate", source, stdin=stdin)
        case.run("policy", "apply", source, stdin=stdin)
        case.run("policy", "explain", case.name, "--file", source, stdin=stdin)
        assert case.run("policy", "get", case.name).strip() == text.strip()


def gateway(case):
    text = GATEWAY.format(name=case.name)
    for source, stdin in case.sources(text):
        case.run("gateway", "apply", source, stdin=stdin)
        assert case.run("gateway", "get", case.name).strip().splitlines() == text.splitlines()


def new_password(case):
    for number, (source, stdin) in enumerate(case.sources(f"{WORD}\n")):
        case.run("user", "add", f"{case.name}-{number}", "--new-password-file", source, stdin=stdin)
        assert case.has_password(f"{case.name}-{number}")


def login_password(case):
    for source, stdin in case.sources(f"{WORD}\n"):
        assert "root" in case.run("auth", "whoami", "--password-file", source, stdin=stdin, QUORATE_USER="root")


def join_token(case):
    # The token names a role that does not exist, so the server stops as soon as it has read it.
    data = bytes(56) + f"{case.name} {case.server.client}".encode()
    token = base64.urlsafe_b64encode(data + hashlib.sha256(b"id" + data).digest()[:4]).decode().rstrip("=")
    line = [
        "serve",
        "--data-dir",
        case.directory / "data",
        "--listen-client",
        "127.0.0.1:0",
        "--listen-peer",
        "127.0.0.1:0",
    ]
    assert "for a role" in case.run(*line, "--join-token-file", case.file(f"quorate-join-id-\n{token}\n"), code=2)


def toml(case):
    text = f"\n# {WORD}\ncert-file = ''\nquota = ''\nauto-compaction-retention = ''\ndata-dir = '/dev/null/{WORD}'\n"
    text += "listen-client = '127.0.0.1:0'\nlisten-peer = '127.0.0.1:0'\n"
    assert f"/dev/null/{WORD}:" in case.run("serve", "--config", case.file(text), code=4)


def yaml(case):
    text = f"# {WORD}\n---\nquota-backend-bytes:\nclient-transport-security:\n  cert-file: ''\n"
    text += f"data-dir: /dev/null/{WORD}\nlisten-peer-urls: http://127.0.0.1:0\n"
    text += "listen-client-urls: http://127.0.0.1:0\nadvertise-client-urls: http://127.0.0.1:0\n"
    assert f"/dev/null/{WORD}:" in case.run("etcd", "--config-file", case.file(text), code=4)


READERS = [queue_lines, config_import, policy, gateway, new_password, login_password, join_token, toml, yaml]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("reader", READERS)
def test_every_form_gives_the_same_result(server, tmp_path, reader, form):
    reader(Case(server, tmp_path, FORMS[form]))


@pytest.mark.parametrize(
    ("damaged", "cause"),
    [
        (b"\n\xe9\n", "line 2 is not valid UTF-8"),
        (b"\xff\xfea\0\0\xd8", "invalid UTF-16"),
        *[
            (text.encode(encoding), "UTF-32 or UTF-16 without a byte order mark")
            for text, encoding in [("a: é", "utf-16-le"), ("\ufeffa", "utf-32-le"), ("\ufeffa", "utf-32-be")]
        ],
    ],
)
@pytest.mark.parametrize(
    "line", ["policy apply", "gateway apply", "config import a", "serve --config", "etcd --config-file"]
)
def test_another_encoding_is_rejected_with_its_cause(server, tmp_path, line, damaged, cause):
    case = Case(server, tmp_path, lambda _: damaged)
    assert cause in case.run(*line.split(), case.file(""), code=2)


@pytest.mark.parametrize(
    ("line", "text"), [("serve --config", "name\u00a0= 'a'"), ("etcd --config-file", "name:\u00a0a")]
)
def test_a_no_break_space_in_a_configuration_is_named(server, tmp_path, line, text):
    case = Case(server, tmp_path, str.encode)
    assert "line 1 has a no-break space" in case.run(*line.split(), case.file(text), code=2)


@pytest.mark.parametrize("value", [b"\xff\xfea\0\r\0\n\0", b"\xef\xbb\xbfa\r\n", b"a\0b\0"])
def test_a_value_from_stdin_stays_bytes(server, tmp_path, value):
    case = Case(server, tmp_path, None)
    case.run("put", case.name, "-", stdin=value)
    case.run("queue", "put", case.name, "-", stdin=value)
    assert case.run("queue", "run", case.name, "--timeout", 0, "--", "od", "-An", "-tx1").strip() == value.hex(" ")
    stored = json.loads(case.run("get", case.name, "--output", "json"))[0]["value"]
    assert (bytes.fromhex(stored["hex"]) if isinstance(stored, dict) else stored.encode()) == value


def test_further_lines_of_a_new_password_file_get_a_warning_and_make_another_password(server, tmp_path):
    case = Case(server, tmp_path, str.encode)
    line = ["user", "add", case.name, "--new-password-file", case.file(f"{WORD}\r\n# note\n")]
    assert "only the first line" in server.quorate(*line, "--user", "root", "--password-file", "-", stdin=WORD).stderr
    assert case.has_password(case.name)
    for wrong in f"{WORD}\n# note", f"{WORD}\n":
        assert server.http("/v1/login", json.dumps({"user": case.name, "password": wrong}))[0] == 401


def test_lines_that_are_not_text_stay_bytes(server, tmp_path):
    case = Case(server, tmp_path, None)
    assert case.run("queue", "put", case.name, "--lines", stdin=b"\1\0\2\0\n\xe9\ra\n\n") == "2 added\n"
    items = case.run("queue", "run", case.name, "--timeout", 0, "--", "od", "-An", "-tx1")
    assert items == " 01 00 02 00\n e9 0d 61\n"
