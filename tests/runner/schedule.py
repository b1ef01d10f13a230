"""Makes one build of each stage at a time, and starts each part once its builds are done and its slots are free."""

import os
import re
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait

from job import Job, Result
from manifest import Manifest, Part

FIRST, CARGO, OTHER = range(3)
#: Receives a part, its result, and the files that it was seen to read.
Listener = Callable[[Part, Result, list[str]], None]


class Schedule:
    def __init__(self, manifest: Manifest, parts: list[Part], on_result: Listener) -> None:
        self.manifest, self.parts, self.on_result = manifest, list(parts), on_result
        self.is_alone = len(parts) == 1
        self.slots = max(2, int(os.environ.get("JOBS") or 2 * (os.cpu_count() or 1)))
        #: BUILT names targets that must be taken as they are.
        self.built = manifest.closure(os.environ.get("BUILT", "").split())
        needs = dict.fromkeys(target for part in parts for target in part.needs.split() if target not in self.built)
        self.pending = list(needs)
        self.build_results: dict[str, Result] = {}
        self.running: dict[Future[Result], tuple[Job, Part | list[str]]] = {}

    def run(self) -> None:
        with ThreadPoolExecutor(self.slots + 2) as self.threads:
            try:
                while self.parts:
                    for stage in FIRST, CARGO, OTHER:
                        self.start_build(stage)
                    self.start_parts()
                    for future in wait(self.running, return_when=FIRST_COMPLETED).done:
                        self.finish(*self.running.pop(future), future.result())
            finally:
                # After Ctrl-C, pytest needs a moment to report its failures.
                wait(self.running, timeout=3)
                for job, _ in self.running.values():
                    job.process.terminate()

    def start(self, job: Job, work: Part | list[str]) -> None:
        if not job.show:
            print(f"==> {job.name} has started; its log is {job.log}", flush=True)
        self.running[self.threads.submit(job.wait)] = job, work

    def start_build(self, stage: int) -> None:
        """Make is told not to repeat a build, which would wait for cargo's lock or replace a file in use."""
        targets = [target for target in self.pending if self.manifest.stage(target) == stage]
        is_busy = any(isinstance(work, list) and work[0] in targets for _, work in self.running.values())
        if stage != FIRST:
            is_busy |= any(self.manifest.stage(target) == FIRST for target in self.pending)
            targets = [target for target in targets if {*self.manifest.closure([target])} <= {*self.built, target}][:1]
        if targets and not is_busy:
            # Compilers use the time in which tests wait, and yield to tests with a real clock.
            name, make = ("build", "make -j2") if stage == FIRST else (f"build-{targets[0]}", "nice -n 19 make")
            script = " ".join([make, "-s", *(f"-o {target}" for target in self.built), *targets])
            self.start(Job(name, script, 4 * 3600, stage == FIRST or self.is_alone), targets)

    def start_parts(self) -> None:
        active = [work for _, work in self.running.values() if isinstance(work, Part)]
        is_cargo_busy = any(self.manifest.stage(target) <= CARGO for target in self.pending)
        for part in list(self.parts):
            if part in active or not all(target in self.built for target in part.needs.split()):
                continue
            if is_cargo_busy and re.search(r"\bcargo ", part.run):
                continue
            # Two runs of Maven at once can damage the local repository.
            if part.maven and (self.pending or any(other.maven for other in active)):
                continue
            if active and part.slots + sum(other.slots for other in active) > self.slots:
                break
            active.append(part)
            timeout = float(os.environ.get("TEST_TIMEOUT") or part.timeout)
            self.start(Job(part.name, part.run, timeout, self.is_alone), part)

    def finish(self, job: Job, work: Part | list[str], result: Result) -> None:
        if result.state == "FAILED" and not job.show:
            print(job.log.read_text(errors="replace"))
        print(f"==> {job.name} {result.state} after {result.seconds:.0f} s {result.remark}".rstrip(), flush=True)
        if isinstance(work, Part):
            self.parts.remove(work)
            return self.on_result(work, result, job.observed.read().splitlines())
        self.build_results[job.name] = result
        if result.state == "passed":
            self.built += work
        else:
            for part in [part for part in self.parts if set(work) & set(part.needs.split())]:
                self.parts.remove(part)
                self.on_result(part, Result(result.state, f"{job.name}: {result.remark}"), [])
        needed = {target for part in self.parts for target in part.needs.split()}
        self.pending = [target for target in self.pending if target in needed and target not in work]
