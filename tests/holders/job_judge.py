"""Judges a scenario of jobs.py by its file of steps alone. The lines have the form that judge.py describes.

A turn is one job. Its subject is an item, a time in Unix milliseconds, a partition, `leader`, or `side` for a job
of the worker's second loop.

    begin SUBJECT, step, lost  as in judge.py
    act ACT                    the job begins to misbehave:
        work                       it makes steps for some seconds, and ignores a loss and a stop
        block, hang                it waits for some seconds in C code, or until the scenario ends
        exit-0, exit-2, fail       it raises SystemExit, or an error of a kind that is not usually caught
        die                        it ends its process with the exit code 0
    done, failed TEXT          the job is about to succeed, or to fail with an error that contains this text
    ready, quit OUTCOME        the program is about to call `run`, or that has ended with `ok` or an error

The runner writes `start LANGUAGE`, `stop` (SIGTERM), `exit CODE`, `accepted ITEM`, and the `fault`, `freeze`, `heal`
and `over` of judge.py. At the end it adds `record SUBJECT OUTCOME ERROR` for each dead letter and run that the command
line shows, and `logged standby` for each worker whose output has that word.
"""

import itertools
from math import inf

from judge import RECOVERY, overlap, parse, select, time_of
from loop_judge import CLOCKS, RETRY_DELAY, SLACK, Record, Turn

#: A worker fails when more abandoned jobs than this run at once.
MOST_ABANDONED = 16
#: The exit codes of a process that SIGTERM has ended: the signal, or a shell's number for it.
TERMINATED = ("-15", "143")
OVERDUE = "longest hold"


class Job(Turn):
    def __init__(self, lines):
        super().__init__(lines)
        self.is_side = self.subject == "side"
        self.act = next((line.detail for line in select(lines, "act")), None)


class JobRecord(Record):
    def __init__(self, scenario, lines):
        super().__init__(scenario, lines, Job)
        self.jobs = [job for job in self.turns if not job.is_side]
        self.hold = scenario.max_hold or inf
        self.records = {line.detail.split()[0]: line for line in select(lines, "record")}

    def of(self, program):
        return [job for job in self.turns if job.program == program]

    def is_c(self, program):
        return self.starts[program].detail == "c"

    def exits_in_handler(self, program):
        return self.scenario.story == "handler" and program == next(iter(self.starts))

    def abandoned_at(self, job):
        """The latest time at which a job that still runs is abandoned."""
        return job.begin.time + self.hold + self.scenario.ttl

    def ended_at(self, job):
        """When the job no longer occupies its loop."""
        return min(job.end.time if job.end else inf, self.abandoned_at(job), self.time(job.program, "exit"))

    def piled_up_at(self, program):
        """The latest time at which the worker has too many abandoned jobs."""
        hung = [self.abandoned_at(job) for job in self.of(program) if job.act == "hang"]
        return hung[MOST_ABANDONED] if len(hung) > MOST_ABANDONED else inf

    def crashed_at(self, program):
        """From this time on, the worker has a reason to end without finishing its jobs."""
        times = [job.last.time for job in self.of(program) if job.act == "die"]
        if self.scenario.loop == "election":
            times += [job.end.time for job in self.of(program) if job.act == "fail" and job.end]
        if self.exits_in_handler(program):
            times.append(self.time(program, "stop"))
        return min([self.piled_up_at(program) - SLACK, *times])

    def outcome(self, job):
        """The job's effect on its item or time: "succeeded", "failed" or "interrupted", and the text of its error.

        The outcome is None where a race decides it.
        """
        crashed, lasted = self.crashed_at(job.program), self.ended_at(job) - job.begin.time
        if self.is_disturbed(job):
            return None, ""
        if crashed < self.ended_at(job) + SLACK:
            return None if job.end or lasted > self.hold - SLACK else "interrupted", ""
        if lasted > self.hold - SLACK:
            return "failed" if job.is_lost or lasted > self.hold + SLACK else None, OVERDUE
        if not job.end:
            return "interrupted", ""
        return ("succeeded", "") if job.is_done else ("failed", job.end.detail)

    def resumptions(self):
        """Each line after which work must resume, with the deadline and the steps that count."""
        ttl, is_group = self.scenario.ttl, self.scenario.loop == "partitions"
        # A worker that is still starting cannot take over.
        ready = max(self.time(name, "ready", "exit") for name in self.starts)

        def steps(jobs, begun, since):
            later = [job for job in jobs if job.begin.time > begun]
            # A successor that hangs too makes no step.
            hung = [job.begin for job in later if job.act == "hang" and job.begin.time > since - SLACK]
            return hung + [step for job in later for step in select(job.lines, "step") if step.time > since]

        for job in filter(lambda job: job.act, self.jobs):
            since, peers = self.ended_at(job), self.subjects[job.subject] if is_group else self.jobs
            expires = self.crashed_at(job.program) < inf
            if not self.is_disturbed(job):
                yield job.last, max(since, ready) + ttl * expires + RECOVERY, steps(peers, job.begin.time, since)
        for fault, healed in self.troubles:
            if fault.event == "fault":
                groups = [jobs for jobs in self.subjects.values() if not jobs[0].is_side] if is_group else [self.jobs]
                groups += [[job for job in self.of(name) if job.is_side] for name in self.starts if self.scenario.side]
                for jobs in groups:
                    yield fault, max(healed, ready) + ttl + RECOVERY, steps(jobs, fault.time, healed)

    def has_recovered(self):
        """Whether the story has happened, its jobs have ended unless they hang, and work has resumed."""
        acts = [job for job in self.jobs if job.act]
        return (
            len(acts) == self.scenario.orders
            and all(job.end or job.act == "hang" or self.time(job.program, "exit") < inf for job in acts)
            and all(self.time(name, "exit") < inf for name in self.starts if self.crashed_at(name) < inf)
            and (self.scenario.story != "switch" or select(self.lines, "fault"))
            and all(steps for _, _, steps in self.resumptions())
        )


def unfinished(record):
    """The items that nobody has begun, and the jobs that must be repeated but were not."""
    scenario = record.scenario
    lines = [line for line in select(record.lines, "accepted") if line.detail not in record.subjects]
    for *_, job in record.subjects.values() if scenario.loop in ("queue", "schedule") else []:
        outcome, _ = record.outcome(job)
        is_retried = scenario.loop == "queue" and scenario.max_deliveries > 1
        if not job.is_side and (outcome == "interrupted" or is_retried and (outcome == "failed" or not job.end)):
            lines.append(job.last)
    return lines


def successions(record):
    """Each job of an item or time, with its outcome, its error's text, and the next job of that subject."""
    for jobs in record.subjects.values() if record.scenario.loop in ("queue", "schedule") else []:
        for job, following in itertools.pairwise([*jobs, None]):
            if not job.is_side:
                yield job, *record.outcome(job), following


def repetitions(record):
    is_retried = record.scenario.loop == "queue" and record.scenario.max_deliveries > 1
    for job, outcome, _, following in successions(record):
        if following and (outcome == "succeeded" or outcome == "failed" and not is_retried):
            yield from (job.last, following.begin)


def early_retries(record):
    for job, outcome, _, following in successions(record):
        if following and outcome == "failed" and record.scenario.loop == "queue":
            # A guard is granted a little before its job begins.
            failed = min(record.ended_at(job), record.abandoned_at(job) - SLACK)
            if following.begin.time < failed + RETRY_DELAY / 2 - CLOCKS:
                yield from (job.last, following.begin)


def wrong_records(record):
    scenario = record.scenario
    for job, outcome, text, following in successions(record):
        if following or outcome not in ("succeeded", "failed"):
            continue
        line = record.records.get(job.subject)
        if scenario.loop == "queue" and (outcome == "succeeded" or scenario.max_deliveries > 1):
            is_right = not line
        else:
            is_right = line and line.detail.split()[1] == outcome and text in line.detail
        if not is_right:
            yield from filter(None, (job.begin, job.last, line))


def interruptions(record):
    for job in record.turns:
        name, hold = job.program, inf if job.is_side else record.hold
        is_leader = record.scenario.loop == "election" and not job.is_side
        may_lose = min(job.begin.time + hold - SLACK, record.time(name, "stop") if is_leader else inf)
        is_abandoned = job.begin.time + hold + record.scenario.ttl - SLACK < record.time(name, "exit") and hold < inf
        is_cut_short = not job.end and not is_abandoned
        is_excused = record.is_disturbed(job) or record.crashed_at(name) < inf
        if (is_cut_short or time_of(job.lines, "lost") < may_lose) and not is_excused:
            yield from (job.begin, job.last)


def silent_losses(record):
    for job in record.jobs:
        stopped = record.time(job.program, "stop") if record.scenario.loop == "election" else inf
        due = min(job.begin.time + record.hold, stopped) + SLACK
        late = [step for step in select(job.lines, "step") if due < step.time < time_of(job.lines, "lost")]
        if late and record.crashed_at(job.program) == inf and not record.is_disturbed(job):
            yield from (job.begin, late[0])


def overlaps(record):
    def protected(job):
        until = min(record.abandoned_at(job) - SLACK, record.silenced_at(job))
        return [step for step in select(job.lines, "step") if step.time < until]

    groups = [record.jobs] if record.scenario.loop == "schedule" else record.subjects.values()
    return [line for jobs in groups if jobs and not jobs[0].is_side for line in overlap(map(protected, jobs), 1)]


def late_beginnings(record):
    for stop in select(record.lines, "stop"):
        late = [job.begin for job in record.of(stop.program) if job.begin.time > stop.time + SLACK]
        if late and not record.troubles_in(stop.time, late[0].time):
            yield from (stop, *late)


def disorderly_stops(record):
    for stop in select(record.lines, "stop"):
        name, is_c = stop.program, record.is_c(stop.program)
        if record.crashed_at(name) < stop.time:
            continue
        ends = [(job.end.time if job.end else inf) if is_c else record.ended_at(job) for job in record.of(name)]
        returned, deadline = record.time(name, "quit", "exit"), max([stop.time, *ends]) + RECOVERY
        lines = select(record.events[name], "quit", "exit")
        outcomes = {"ok", "0", *TERMINATED}
        # A leader that has blocked its event loop may return its result before the signal is handled.
        has_result = record.starts[name].detail in ("node", "asyncio") and any(
            job.act == "block" and not job.is_lost for job in record.of(name)
        )
        if record.scenario.loop == "election" and not record.exits_in_handler(name) and not has_result:
            outcomes = {"cancelled", "0"} if is_c else {"cancelled", *TERMINATED}
        if (
            record.time(name, "exit") == inf
            or any(line.detail.split()[0] not in outcomes for line in lines)
            or (is_c and returned < max(ends, default=0))
            or (returned > deadline and not record.troubles_in(stop.time, returned))
        ):
            yield from (stop, *lines)


def missing_failures(record):
    """A `run` that goes on, or ends with another error, although it must fail."""
    for name in record.starts:
        causes = [(job.end.time, job.end, [job.end.detail]) for job in record.of(name) if job.act == "fail" and job.end]
        causes *= record.scenario.loop == "election"
        if (piled_up := record.piled_up_at(name)) < inf:
            causes.append((piled_up, record.of(name)[-1].last, ["resource_exhausted", "abandoned"]))
        quits = select(record.events[name], "quit")
        for time, line, words in causes:
            is_late = record.time(name, "exit") > time + RECOVERY and not record.troubles_in(time, time + RECOVERY)
            if is_late or not any(all(word in quit.detail for word in words) for quit in quits):
                yield from (line, *quits)


def judge(scenario, text):
    """Returns the rules that were broken, each with the lines that show it."""
    lines = parse(text)
    over = select(lines, "over")[0]
    record = JobRecord(scenario, lines[: lines.index(over)])
    verdicts = {
        "a worker has ended": [
            line
            for line in select(record.lines, "quit", "exit")
            if line.time < min(record.time(line.program, "stop"), record.crashed_at(line.program))
        ],
        "a worker does not fail": missing_failures(record),
        "a job begins after a stop": late_beginnings(record),
        "a worker does not stop in order": disorderly_stops(record),
        "a job is interrupted": interruptions(record),
        "a loss is silent": silent_losses(record),
        "jobs overlap": overlaps(record),
        "a job is repeated": repetitions(record),
        "work is left undone": unfinished(record),
        "a retry comes early": early_retries(record),
        "a record is wrong": wrong_records(record),
        "work does not resume": [
            line
            for line, deadline, steps in record.resumptions()
            if not any(step.time < deadline for step in steps)
            and not (steps and select(record.troubles_in(line.time, deadline), "freeze"))
        ],
        "a standby is not logged": [] if select(record.lines, "logged") else select(record.lines, "fault"),
        "too few jobs have misbehaved": [over] * (len(select(record.lines, "act")) < scenario.orders),
    }
    return {rule: evidence for rule, lines in verdicts.items() if (evidence := sorted(set(lines)))}
