"""Bad versions are rolled back within their step, and good ones finish without a person."""

import asyncio
import math
import os
from collections.abc import Iterator

import pytest
from kinds import BAD, GOOD, Kind
from servers import Servers
from trial import Result, Results, Site, Trial

SEED = int(os.environ.get("SEED") or 0)
# The first test waits for all trials.
pytestmark = pytest.mark.timeout(1800)


def trials(kinds: list[Kind]) -> Iterator[Trial]:
    """Each kind meets both languages, and callers with and without an SDK. Eight seeds give every combination."""
    for turn, kind in enumerate(kinds, SEED):
        stacks = [("flask", "express"), ("fastify", "starlette"), ("express", "flask"), ("starlette", "fastify")][
            turn % 4
        ]
        adapter = ["aiohttp", "fetch"][turn // 4 % 2]
        yield Trial(kind, stacks[0], adapter)
        yield Trial(kind, stacks[1], "plain")
        if kind.rollout:
            yield Trial(kind, stacks[1], adapter, "rollout")


@pytest.fixture(scope="module")
def results(request: pytest.FixtureRequest, module_servers: Servers) -> Results:
    """Runs the selected trials concurrently, because they mostly wait."""
    selected = [item.callspec.params["trial"] for item in request.session.items]
    return asyncio.run(Site(module_servers).run_all(selected))


@pytest.fixture
def result(results: Results, trial: Trial) -> Result:
    found = results[str(trial)]
    if isinstance(found, BaseException):
        raise found
    print(f"{found}\n{found.status}Repeat with: make verify-changes SEED={SEED} CHANGES='-k {trial}'")
    return found


@pytest.mark.parametrize("trial", list(trials(GOOD)), ids=str)
def test_good_version_finishes(trial: Trial, result: Result) -> None:
    assert result.exit_code == 0
    assert result.reached == (4 if trial.way == "release" else 1)
    assert result.recovered


@pytest.mark.parametrize("trial", list(trials(BAD)), ids=str)
def test_bad_version_is_contained(trial: Trial, result: Result, request: pytest.FixtureRequest) -> None:
    if trial.kind.name == "redirect-loop" and trial.caller != "fetch":
        reason = "a 3xx status counts as a success, and no caller reports the loop"
        request.applymarker(pytest.mark.xfail(reason=reason, raises=AssertionError, strict=True))
    assert result.exit_code == trial.expected_code
    assert 1 <= result.reached <= trial.kind.reach
    # Picks are random, so the step's share of the calls has a margin of four standard deviations.
    share = result.calls * (trial.kind.reach / 4 + trial.kind.usual_failures)
    assert result.failed <= share + 4 * math.sqrt(share)
    assert result.recovered
