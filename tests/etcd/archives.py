"""Lists and restores scheduled backups with their log archive."""

import json

from gateway import b64, call
from servers import QUORATE, run, until

#: For a server that archives each second, and evaluates its alerts often.
ARCHIVING = ["--backup-log-interval", "1s", "--traffic-interval", "200ms"]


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
