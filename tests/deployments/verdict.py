"""Judges the turns that load.py has collected. README.md gives the reasoning."""

from math import comb

#: The probability that one comparison fails although calls by name are as reliable as calls by address.
FALSE_ALARM = 1e-4


def failed(turn, way):
    return turn.get(way, "ok") != "ok"


def echoes(turns):
    """Without the orders, in which a service turns its own failed call into a status."""
    return [turn for turn in turns if turn["lane"] != "orders"]


def assert_none(what, turns):
    assert not turns, "\n".join([f"{len(turns)} {what}:", *map(str, turns[:8])])


def assert_whole(turns):
    ways = ("name", "address")
    assert_none("wrong bodies", [turn for turn in turns for way in ways if turn.get(way, "").startswith("corrupt")])


def assert_no_failure(turns):
    assert_none("calls by name failed", [turn for turn in turns if failed(turn, "name")])


def assert_only_dropped(turns):
    """A web server can drop a connection. Any other failure by name is Quorate's."""
    assert_no_failure([turn for turn in echoes(turns) if not turn["name"].startswith("dropped")])


def assert_no_worse(turns):
    """McNemar's exact test, one-sided."""
    worse, better = failed_only(turns, "name"), failed_only(turns, "address")
    count = len(worse) + len(better)
    if sum(comb(count, k) for k in range(len(better) + 1)) / 2**count < FALSE_ALARM:
        assert_none(f"requests failed only by name, and {len(better)} only by address", worse)


def failed_only(turns, way):
    pairs = [turn for turn in turns if "address" in turn]
    return [turn for turn in pairs if failed(turn, way) and failed(turn, "name") != failed(turn, "address")]
