"""Lists and restores scheduled backups with their log archive."""

import json

from gateway import b64, call
from servers import QUORATE, run, until

#: For a server that archives each second, and evaluates its alerts often.
ARCHIVING = ["--backup-log-interval", "1s", "--traffic-interval", "200ms"]
#: Public keys with their private ones, which protect nothing but test data.
AGE_KEYS = {
    "age16c8kyldah6dt5rsrdhn0xhwxtp2c09maafl939lqrarykezuy53s40lvps": (
        "AGE-SECRET-KEY-1W4ND4GEG454RGA99ZKGSS434EXG37XYX9E50V634A74Z0NX09H8SC73F9K"
    ),
    "age18jtex3jmvcnlqsp6azpx2l99x45ulh67et440r52nqnpvajcy9yqjktct7": (
        "AGE-SECRET-KEY-16M9L8JTUNZU938VU52SKS8GLTV7MGGZWQV44RHZMPYMW70QHXZSQFFKET8"
    ),
}


def put(server, key, value="v"):
    """Returns the revision."""
    return int(call(server, "kv/put", {"key": b64(key), "value": b64(value)})["header"]["revision"])


def ranges(location, *flags, **options):
    listed = run(QUORATE, "snapshot", "list", location, "--output=json", *flags, check=False, **options)
    return json.loads(listed.stdout or "[]")


def archived(location, revision, **options):
    """Waits until the location's last range has this revision, and returns all ranges."""

    def found():
        listed = ranges(location, **options)
        return listed if listed and listed[-1]["last_revision"] >= revision else None

    return until(f"revision {revision} is archived", found)


def restore(location, data, *flags, **options):
    """What `snapshot restore` reports."""
    done = run(QUORATE, "snapshot", "restore", location, "--data-dir", data, "--output=json", *flags, **options)
    return json.loads(done.stdout)[0]


def rejected(location, data, *flags, **options):
    """The exit code and the message of a restore that must fail, and leave nothing."""
    done = run(QUORATE, "snapshot", "restore", location, "--data-dir", data, *flags, check=False, **options)
    assert done.returncode and not data.exists(), done
    return done.returncode, done.stderr


def identity(directory, public):
    """The flag for a file with the private key of one of `AGE_KEYS`."""
    (file := directory / f"{public}.key").write_text(f"# public key: {public}\n{AGE_KEYS[public]}\n")
    return ["--identity", file]
