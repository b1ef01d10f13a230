"""The kinds of version. README.md has the source of each bad one, and explains the settings."""

from dataclasses import dataclass, field
from typing import Any

from life import Life, autoscale, deploy, recycle

Settings = dict[str, Any]


@dataclass(frozen=True)
class Kind:
    name: str
    new: Settings
    old: Settings = field(default_factory=dict)
    #: The most instances, of four, that a bad version may reach. A faint fault may pass the first step.
    reach: int = 1
    #: The hold of a step, in seconds.
    hold: int = 6
    #: The version affects a whole process, so the kind shares none.
    alone: bool = False
    #: A supervisor restarts the processes that end. Without one, the operator restarts them after the verdict.
    supervised: bool = True
    #: gunicorn's idle parent opens the document too.
    preload: bool = False
    #: The version is also tried as the canary of a rollout.
    rollout: bool = False
    #: The function of `life.py` that acts on the processes once the version has reached one.
    meanwhile: Life | None = None

    @property
    def usual_failures(self) -> float:
        """The share of calls that fail with the old version."""
        return 1 / self.old["every"] if "status" in self.old else 0


BAD = [
    # Balancers send a slow instance four calls a minute, so the verdict needs the default hold.
    Kind("slow", {"delay": 1.2}, hold=120),
    Kind("hang", {"delay": 3600}, alone=True, supervised=False),
    Kind("blocked-loop", {"do": "block"}, alone=True, supervised=False),
    Kind("crash-on-load", {"load": "kill"}, alone=True),
    Kind("crash-loop", {"do": "kill"}, alone=True, preload=True),
    Kind("late-crash", {"do": "kill", "after": 25}, alone=True),
    Kind("killed", {"do": "kill"}, alone=True, supervised=False),
    Kind("fatal-error", {"do": "exit"}, alone=True, supervised=False),
    Kind("failed-probe", {"do": "terminate", "at": 1}, alone=True, supervised=False, reach=2),
    Kind("rejected", {"load": "raise"}),
    Kind("exception", {"do": "raise"}),
    Kind("bad-gateway", {"status": 502}),
    Kind("maintenance", {"status": 503, "headers": [["retry-after", "1"]]}, rollout=True),
    Kind("rate-limit", {"status": 429, "headers": [["retry-after", "1"]], "every": 2}),
    Kind("wrong-key", {"status": 401}, rollout=True),
    Kind("old-tokens", {"status": 401, "every": 4}),
    Kind("forbidden", {"status": 403}),
    Kind("no-routes", {"status": 404}),
    Kind("more-404s", {"status": 404, "every": 2}, old={"status": 404, "every": 10}, rollout=True),
    Kind("writes-fail", {"status": 400, "method": "POST"}),
    Kind("one-in-ten", {"status": 500, "every": 10}, reach=2),
    Kind("pool-leak", {"status": 500, "after": 40}),
    Kind("dropped", {"do": "drop"}),
    Kind("redirect-loop", {"status": 301, "headers": [["location", "item"]]}),
    Kind("wrong-content", {"body": "blocked", "unhealthy": True}),
]

SLOWER_HOST = {"delay": 0.25, "instance": "0"}
OLD_TROUBLE = {"status": 500, "every": 5, "instance": "0"}

GOOD = [
    Kind("harmless", {}),
    Kind("steady-404s", {"status": 404, "every": 4}, old={"status": 404, "every": 4}, rollout=True),
    Kind("only-404s", {"status": 404}, old={"status": 404, "every": 1}, rollout=True),
    Kind("steady-500s", {"status": 500, "every": 30}, old={"status": 500, "every": 30}),
    Kind("rare-failure", {"status": 500, "at": 20, "instance": "0"}, rollout=True),
    Kind("repair", {}, old={"status": 500, "every": 5}),
    Kind("not-modified", {"status": 304, "body": "", "method": "GET", "every": 2}),
    Kind("recycled", {"do": "recycle", "at": 20}, alone=True, preload=True),
    Kind("slower-host", SLOWER_HOST, old=SLOWER_HOST),
    Kind("old-trouble", OLD_TROUBLE, old=OLD_TROUBLE),
    Kind("slow-call", {"delay": 2, "at": 20, "instance": "0"}),
    Kind("autoscaling", {}, hold=10, alone=True, supervised=False, meanwhile=autoscale),
    Kind("recycling", {}, hold=10, alone=True, supervised=False, meanwhile=recycle),
    Kind("deployment", {}, hold=10, alone=True, supervised=False, meanwhile=deploy),
]
