"""The figures of a run."""

from collections import defaultdict

from verdict import failed

ROW = "{:32}{:30}{:>16}{:>20}"


class Table:
    def __init__(self):
        #: The turns of each server and kind of step.
        self.calls = defaultdict(list)
        #: The attempts that each fault has cost, with 1 worker and with 16.
        self.costs = {}

    def lines(self):
        yield ROW.format("server", "steps", "failed by name", "failed by address")
        for row, turns in sorted(self.calls.items()):
            yield ROW.format(*row, tally(turns, "name"), tally(turns, "address"))
        for fault, (small, large) in self.costs.items():
            yield f"{fault}: {small} attempts at the host with 1 worker, {large} at that with 16"


def tally(turns, way):
    calls = [turn for turn in turns if way in turn]
    return f"{sum(failed(turn, way) for turn in calls)} of {len(calls)}" if calls else ""
