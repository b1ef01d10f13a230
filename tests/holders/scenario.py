"""Draws a scenario from a seed: the programs, how the first holder is stopped, and the servers' fault."""

import random
from dataclasses import dataclass

#: So many consecutive seeds have the same fault, and can share a cluster.
GROUP = 5
TTL = 3
#: The servers' faults, with their durations in seconds.
FAULTS = {"leader-killed": 3, "leader-frozen": 6, "quorum-lost": 6, "all-down": 6}
FAULT_AT = 1

GUARDS = ["lock", "leadership", "permit", "claim", "once"]
#: "kept" is a Lock with acquire() and release(), "run" is election.run, and "run-thread" adds asyncio.to_thread.
RECIPES = {
    "python": [*GUARDS, "kept", "run", "run"],
    "asyncio": [*GUARDS, "kept", "run", "run-thread", "run-thread"],
    "node": [*GUARDS, "run", "run"],
    "c": GUARDS,
}
MAIN_THREAD = ["plain", "first-process"]
BACKGROUND = ["worker-thread", "exit-handler-before", "exit-handler-after"]
#: After these stops the program goes on contending.
DISTURBANCES = ["freeze", "cut", "revoke"]
#: "finish" leaves the block before the program ends, and "exit-after-work" does not.
ORDERLY = ["finish", "exit-after-work"]


@dataclass(frozen=True)
class Holder:
    """A program's settings. It gets each as an environment variable, such as HOLDER_RECIPE."""

    language: str
    recipe: str
    shape: str = "plain"
    stop: str = "none"
    #: Whether it has a handler of SIGTERM and SIGINT that lets the work finish.
    graceful: bool = False
    close_on_sigterm: bool = False
    #: Seconds that its work goes on after a loss or a request to stop.
    linger: float = 0
    #: Seconds after which it ends a turn by itself.
    longest_turn: float = 600

    @property
    def is_scoped(self):
        """Whether the SDK sees the end of its work."""
        if self.language == "node":
            return self.recipe in ("run", "claim", "once")
        return self.language != "c" and self.recipe != "kept"


@dataclass(frozen=True)
class Scenario:
    seed: int
    first: Holder
    rival: Holder
    ttl: int = TTL
    fenced: bool = False
    fault: str | None = None
    stop_at: float = 0

    @property
    def limit(self):
        """The number of holders that may work at once, and also the number of rivals."""
        return 2 if self.first.recipe == "permit" else 1


def draw_first(pick, fault):
    language = pick(["python", *RECIPES])
    is_python = language in ("python", "asyncio")
    recipe = pick(RECIPES[language])
    shape = pick(2 * MAIN_THREAD + BACKGROUND + ["gunicorn", "celery"] * is_python)
    stops = ["sigterm"] * 3 + ["sigint", "sigkill", "close", "finish", *DISTURBANCES]
    if shape in BACKGROUND:
        stops += ["exit-under-work"] * 6
    if shape in MAIN_THREAD:
        stops += ["exit-after-work", "close" if language == "c" else "close-in-handler"]
    if fault:
        stops += ["none"] * (12 if recipe.startswith("run") else 3)
    graceful = shape in MAIN_THREAD + BACKGROUND and pick([False, True])
    close_on_sigterm = is_python and pick([False, True])
    return Holder(language, recipe, shape, pick(stops), graceful, close_on_sigterm, linger=pick([1.5, TTL + 1.5]))


def draw(seed):
    fault = random.Random(f"fault {seed // GROUP}").choice([*FAULTS, *[None] * 5])
    pick = random.Random(seed).choice
    first = draw_first(pick, fault)
    recipe = {"kept": "lock", "run-thread": "leadership"}.get(first.recipe, first.recipe)
    language = pick([language for language, recipes in RECIPES.items() if recipe in recipes])
    # Short turns let the first program lead again while the thread of its last turn still works.
    rival = Holder(language, recipe, longest_turn=0.5 if first.recipe == "run-thread" else Holder.longest_turn)
    return Scenario(
        seed,
        first,
        rival,
        # A long TTL separates a release from an expiry, even on a loaded machine.
        ttl=10 if first.stop in ORDERLY and not fault else TTL,
        fenced=recipe == "run" or first.recipe in GUARDS and pick([False, True]),
        fault=fault,
        # A revocation needs working servers.
        stop_at=pick([0, FAULT_AT + 0.5]) if fault and first.stop != "revoke" else 0,
    )
