"""Helpers for the tests of keys, locks and users: etcd's JSON gateway, which takes any bytes and lease IDs."""

import base64
import itertools
from urllib.parse import urlencode

from console_support import api

leases = itertools.count(0xA000)


def at(path, **parameters):
    return f"{path}?{urlencode(parameters)}"


def etcd(server, method, user=None, **fields):
    """Calls /v3/METHOD. Strings and bytes are sent in base64."""

    def encoded(value):
        value = value.encode() if isinstance(value, str) else value
        return base64.b64encode(value).decode() if isinstance(value, bytes) else value

    return api(server, "POST", f"/v3/{method}", {field: encoded(value) for field, value in fields.items()}, user)


def put(server, key, value="", **options):
    """Returns the revision."""
    return int(etcd(server, "kv/put", key=key, value=value, **options)["header"]["revision"])


def stored(server, key, user=None):
    """The key's value and lease, or None."""
    found = etcd(server, "kv/range", user, key=key).get("kvs")
    return found and (base64.b64decode(found[0].get("value", "")), int(found[0].get("lease", 0)))


def grant(server, user=None, sign=1):
    return int(etcd(server, "lease/grant", user, ID=sign * next(leases), TTL=600)["ID"])


def contend(server, lock, value="", user=None, sign=1):
    """Joins a lock's queue as etcd's clients do. Returns the lease and the token."""
    lease = grant(server, user, sign)
    return lease, put(server, f"{lock}/{lease:x}", value, lease=lease, user=user)


def audited(server, search, user=None):
    """The matching records of the audit log, oldest first."""
    return api(server, "GET", at("/v1/audit", search=search), user=user)["records"][::-1]
