"""Runs plan.json of the current directory inside the namespaces, and writes result.json."""

import json
import os
import time
import traceback
from pathlib import Path

import fault_steps as faults
import host_faults
import operation_steps as operations
import partial_faults
import procedures
from model import Violation
from model_judge import Judge
from world import World

EVENTS = vars(faults) | vars(partial_faults) | vars(host_faults) | vars(procedures)


def execute(plan, result):
    world = World(plan["seed"], plan["topology"])
    judge, event = Judge(world), None
    for step in plan["steps"]:
        arguments = dict(step)
        name = arguments.pop("do")
        is_settled, event = bool(event), EVENTS.get(name)
        if event and not is_settled:
            judge.settle()
        print(time.strftime("%X"), json.dumps(step))
        result["steps"].append(name)
        (event or getattr(operations, name))(world, judge, **arguments)
        if event:
            judge.settle()
    if not event:
        judge.settle()
    judge.healthy()
    result["samples"] = judge.counts


if __name__ == "__main__":
    result = {"steps": [], "samples": {}, "rule": None}
    try:
        execute(json.loads(Path("plan.json").read_text()), result)
    except Exception as error:
        print(time.strftime("%X"), traceback.format_exc())
        result |= {"rule": error.rule if isinstance(error, Violation) else "error in the check", "detail": str(error)}
    Path("result.json").write_text(json.dumps(result))
    # The kernel kills the namespace's other processes.
    os._exit(0)
