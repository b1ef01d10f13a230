"""The published JSON Schema agrees with the server's reader."""

import copy
import json
from pathlib import Path

import jsonschema
import pytest

SCHEMA = json.loads((Path(__file__).parents[2] / "core/policy/policy.schema.json").read_text())
MATCH = {"caller": ["web", "ops/*"], "method": "GET", "path": {"prefix": "/a"}, "labels": {"group": ["beta", 2]}}
DOCUMENT = {
    "service": "shop/orders",
    "balance": {"algorithm": "p2c", "panic_threshold": "50%", "slow_start": {"window": "1m30s"}},
    "breaker": {"consecutive_failures": 5},
    "outlier": {"max_ejected": 0.1, "fleet": True},
    "retry_budget": {"ratio": 0.2},
    "subsets": {"stable": "version=1.4, metadata.a=b", "canary": "version=1.5"},
    "lanes": {"missing": "base"},
    "zones": {"prefer": "local", "then": ["eu-2"]},
    "call": {"timeout": "2s", "attempts": 2, "retry_on": ["connect_fail"]},
    "routes": [
        {"name": "testers", "match": MATCH, "to": {"subset": "canary"}, "else": "stable"},
        {"name": "main", "to": [{"subset": "canary", "weight": 5}, {"subset": "stable", "weight": 95}]},
    ],
    "callers": {"allow": ["*"], "mode": "audit"},
    "limits": [{"name": "fair", "rate": "20/s", "per": "labels.user"}, {"name": "busy", "concurrency": 200}],
    "rollout": {"route": "main", "subset": "canary", "steps": [5, "100%"]},
    "alerts": {"error_rate": "5%", "percentile": "p99", "labels": {"team": "checkout"}},
}


@pytest.fixture(scope="module")
def verdicts(module_servers):
    """Returns whether the schema accepts a document, and whether the server does."""
    server = module_servers.start("serve")
    jsonschema.Draft202012Validator.check_schema(SCHEMA)
    validator = jsonschema.Draft202012Validator(SCHEMA)

    def judge(document):
        status, text = server.http("/v1/policies", json.dumps(document), headers={"Content-Type": "application/json"})
        assert status in (200, 400), text
        return validator.is_valid(document), status == 200

    return judge


def paths(value, path=()):
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, inner in items:
        yield (*path, key), inner
        yield from paths(inner, (*path, key))


def replaced(path, value):
    parent = document = copy.deepcopy(DOCUMENT)
    for key in path[:-1]:
        parent = parent[key]
    parent[path[-1]] = value
    return document


def test_both_accept_the_usual_spellings(verdicts):
    assert verdicts(DOCUMENT) == (True, True)


def test_both_reject_unknown_fields_and_wrong_values(verdicts):
    for path, value in paths(DOCUMENT):
        if isinstance(value, dict):
            wrong = value | {"unknown": {}}
        elif isinstance(value, list):
            wrong = [*value, None]
        else:
            wrong = "" if "labels" in path or "then" in path else "not valid!"
        assert verdicts(replaced(path, wrong)) == (False, False), path


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("call", "attempts"), 7),
        (("call", "timeout"), 5),
        (("outlier", "max_ejected"), 10),
        (("limits", 1, "rate"), "1/s"),
        (("routes", 0, "match", "method"), []),
        (("routes", 1, "to", 0, "weight"), -1),
    ],
)
def test_both_enforce_the_bounds(verdicts, path, value):
    assert verdicts(replaced(path, value)) == (False, False)
