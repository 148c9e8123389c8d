#!/usr/bin/env python3
"""runner: run tests from one queue, the longest first, and end with "N passed, N failed".

    runner.py BUILD_DIR WORD...

A word is check, all, costly, sim, replay, tls, sdk, gateways or runner, or else a folder, a file, a
page or part of a test's name (choose.py). The environment may have:

    SEED=n      the seed of all tests; 1 by default. SEED=new draws one
    TLS=1       all system tests have encrypted clients with a token
    SANITIZE=1  the quick tests of `check` come from build/asan
    QUICK=1     leave out long tests, and those that have not begun after half a minute

Most tests wait most of the time. So three jobs run for each processor, and more while one has time
to spare, up to TEST_JOBS. Each job has a network namespace of its own, so that ports never collide.
Where that is not allowed, the jobs with fixed ports take turns. Logs and times stay in
BUILD_DIR/tests/log/.

A test that has only timed out runs once more, alone and with the same seed. If it then passes, it
is listed as late. Any other failure is final. The summary ends with the causes of the failures.
"""

import ctypes
import json
import math
import os
import random
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from crashes import reports_in
from job import CHATTER, SKIPPED, Job
from suites import jobs_of, sanitized_check, without_repeats

REAPER = ["sh", "-c", '"$@"; exit', "sh"]  # waits for adopted processes, too
PR_SET_CHILD_SUBREAPER = 36
# Long stacks of allocations cost much time. Your own ASAN_OPTIONS overrule these.
ASAN_OPTIONS = "handle_sigill=1:malloc_context_size=8:quarantine_size_mb=64"
LEAKS = Path(__file__).resolve().with_name("leaks.txt")
QUICK_SECONDS = 30
PROCESSORS = len(os.sched_getaffinity(0))


def own_network() -> list[str]:
    """Return the words that run a command in a new network; none if that is not allowed."""
    for options in "--net", "--net --map-root-user":
        words = ["env", "unshare", *options.split()]
        words += ["sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        if subprocess.run([*words, "true"], capture_output=True, check=False).returncode == 0:
            return words
    return []


def processor_ticks() -> tuple[int, int]:
    """Return the time that was idle or went to programs with a low priority, and all time."""
    ticks = [int(number) for number in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[1] + ticks[3] + ticks[4], sum(ticks)


def adopt_orphans() -> None:
    """Let this process adopt detached daemons, so that their processor time counts for its job."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


class Queue:
    """Runs jobs, as many at a time as the machine bears."""

    def __init__(self, logs: Path) -> None:
        self.logs = logs
        logs.mkdir(parents=True, exist_ok=True)
        self.prefix = own_network()
        self.most = int(os.environ.get("TEST_JOBS", 6 * PROCESSORS))
        self.running: dict[int, tuple[Job, float, subprocess.Popen[bytes]]] = {}

    def log_of(self, job: Job) -> Path:
        """Return the file for the output of a job."""
        return self.logs / f"{job.name.replace('/', '.')}.log"

    def reports_of(self, job: Job) -> Path:
        """Return the folder for the sanitizers' reports of all processes of a job."""
        return self.log_of(job).with_suffix(".reports").resolve()

    def state_of(self, job: Job) -> Path:
        """Return the folder in which `adminctl up` notes the disks of a job."""
        return self.log_of(job).with_suffix(".state").resolve()

    def environment_of(self, job: Job) -> dict[str, str]:
        """Return the environment of a job."""
        found = dict(os.environ) | {"XDG_STATE_HOME": str(self.state_of(job))} | job.environment
        found["PATH"] += ":/usr/sbin:/sbin"  # users lack them, but are root in their namespaces
        for name, usual in ("ASAN_OPTIONS", ASAN_OPTIONS), ("TSAN_OPTIONS", ""):
            found[name] = f"{usual}:{found.get(name, '')}:log_path='{self.reports_of(job)}/report'"
        if not job.name.startswith("unit/"):
            found.setdefault("LSAN_OPTIONS", f"suppressions='{LEAKS}':print_suppressions=0")
        return found

    def next_of(self, waiting: list[Job]) -> Job | None:
        """Return the first of these jobs whose ports are free."""
        if not self.prefix and any(job.has_fixed_ports() for job, _, _ in self.running.values()):
            return next((job for job in waiting if not job.has_fixed_ports()), None)
        return next(iter(waiting), None)

    def start(self, job: Job) -> None:
        """Start a job."""
        prefix = [] if job.is_online else self.prefix
        command = [*prefix, *REAPER, *job.command, *(f"={test}" for test in job.tests)]
        shutil.rmtree(self.reports_of(job), ignore_errors=True)
        shutil.rmtree(self.state_of(job), ignore_errors=True)
        self.reports_of(job).mkdir()
        with self.log_of(job).open("w") as log:
            process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self.environment_of(job),
                preexec_fn=adopt_orphans,
            )
        self.running[process.pid] = job, time.monotonic(), process

    def collect(self) -> None:
        """Take the results of the jobs that have ended."""
        while self.running:
            pid, status, usage = os.wait4(-1, os.WNOHANG)
            if pid == 0:
                return
            job, start, process = self.running.pop(pid)
            process.returncode = job.status = os.waitstatus_to_exitcode(status)
            job.seconds = time.monotonic() - start
            job.processor_seconds = usage.ru_utime + usage.ru_stime
            with self.log_of(job).open("a") as log:
                log.write(reports_in(self.reports_of(job), "report.*"))
            with suppress(OSError):  # it stays if it has reports
                self.reports_of(job).rmdir()
            job.output = self.log_of(job).read_text(errors="replace")
            if failures := job.failures():
                how = "timeout in" if all(map(job.again, failures)) else "FAILED"
                print(f"{how} {job.name} ({self.log_of(job)})", flush=True)

    def run(self, jobs: list[Job], most: int, until: float = math.inf) -> list[Job]:
        """Run the jobs in their order. Return those that have not begun by the time `until`."""
        waiting = list(jobs)
        # With sanitizers, even idle daemons keep a processor busy.
        is_sanitized = bool({"asan", "tsan"} & set(self.logs.parts))
        least = min(most, PROCESSORS + 1 if is_sanitized else 3 * PROCESSORS)
        ticks, measured, told = processor_ticks(), time.monotonic(), time.monotonic()
        while self.running or (waiting and time.monotonic() < until):
            has_room = len(self.running) < least
            if time.monotonic() > measured + 0.4:
                (spare, total), ticks, measured = ticks, processor_ticks(), time.monotonic()
                has_room |= len(self.running) < most and ticks[0] - spare > 0.2 * (ticks[1] - total)
            if time.monotonic() > told + 60 and len(jobs) > 1:
                told = time.monotonic()
                print(f"{len(waiting)} of {len(jobs)} jobs wait, {len(self.running)} run", flush=True)
            if has_room and time.monotonic() < until and (job := self.next_of(waiting)):
                waiting.remove(job)
                self.start(job)
            else:
                time.sleep(0.02)
            self.collect()
        return waiting


def try_again(queue: Queue, jobs: list[Job]) -> tuple[list[str], int, int]:
    """Repeat the timeouts alone. Return what to report, and how many failed and were late."""
    report: list[str] = []
    failed = late = 0
    for job in jobs:
        for name in job.failures():
            last = job
            if failed < 10 and (again := job.again(name)):
                last = again
                queue.run([last], 1)
            if last.failures():
                failed += 1
                lines = [line for line in last.output.splitlines() if not CHATTER.match(line)]
                print(*lines[-40:], sep="\n")
                report += [f"FAILED {name} ({queue.log_of(last)})", *last.causes()]
            else:
                late += 1
                report[:0] = [f"late: {name} timed out, then passed alone", *job.causes()]
    return report, failed, late


def print_slowest(jobs: list[Job]) -> None:
    """Print the 20 slowest tests, the 20 most expensive jobs, and the processor time of all."""
    times = [(s, test) for job in jobs for test, s in job.results().items()]
    times += [(job.seconds, job.name) for job in jobs if not job.tests]
    for seconds, name in sorted(times, reverse=True)[:20]:
        if seconds >= 1:
            print(f"{seconds:6.1f} s  {name}")
    for job in sorted(jobs, key=lambda job: -job.processor_seconds)[:20]:
        if job.processor_seconds >= 5:
            print(f"{job.processor_seconds:6.1f} s  of processor time in {job.name}")
    print(f"{sum(job.processor_seconds for job in jobs):6.1f} s  of processor time in all")


def run_quickly(queue: Queue, jobs: list[Job], words: list[str]) -> list[Job]:
    """Run the short jobs, the shortest first, while there is time. Return those that ran."""
    short = [job for job in reversed(jobs) if not job.is_long] or jobs[-3:]
    late = queue.run(short, queue.most, time.monotonic() + QUICK_SECONDS)
    done = [job for job in short if job not in late]
    left = sum(len(job.tests) or 1 for job in jobs if job not in done)
    if left:
        print(f"{left} tests are left for: make test T='{' '.join(words)}'")
    return done


def set_seed() -> None:
    """Put the seed of this run into the environment, where all tests find it."""
    seed = os.environ.get("SEED") or "1"
    seed = str(random.randrange(2, 10**9)) if seed == "new" else seed
    if not seed.isdecimal():
        sys.exit("SEED must be a number, or 'new'")
    os.environ["SEED"] = seed
    print(f"SEED={seed}", flush=True)


def conclude(queue: Queue, jobs: list[Job], earlier: tuple[int, int] = (0, 0)) -> int:
    """Repeat the timeouts, and print the summary. Return 1 if a test failed, or none ran.

    `earlier` has the passed and failed tests of another run, which the summary includes.
    """
    costs = sorted(((job.processor_seconds, job.name) for job in jobs), reverse=True)
    (queue.logs / "processor.txt").write_text("".join(f"{s:.2f} {name}\n" for s, name in costs))
    report, failed, late = try_again(queue, jobs)
    skipped = {match[1]: match[0] for job in jobs for match in SKIPPED.finditer(job.output)}
    passed = sum(map(Job.count_passed, jobs)) + late + earlier[0]
    failed += earlier[1]
    print(*skipped.values(), *report, sep="\n")
    print(f"{len(skipped)} skipped, {late} late, SEED={os.environ['SEED']}")
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0 or passed + len(skipped) == 0)


def main(build: Path, words: list[str]) -> int:
    """Run the tests. Return 1 if one failed, or none ran."""
    set_seed()
    queue = Queue(build / "tests/log")
    times_file = queue.logs / "seconds.json"
    times: dict[str, float] = json.loads(times_file.read_text()) if times_file.exists() else {}
    if words == ["check"] and os.environ.get("SANITIZE"):
        jobs = sanitized_check(build)
    else:
        jobs = without_repeats([job for word in words for job in jobs_of(build, word)], set())
    jobs.sort(key=lambda job: -times.get(job.name, job.guess))
    if os.environ.get("QUICK"):
        jobs = run_quickly(queue, jobs, words)
    else:
        queue.run(jobs, queue.most)
    times |= {job.name: round(job.seconds, 2) for job in jobs}
    times_file.write_text(json.dumps(times))
    print_slowest(jobs)
    return conclude(queue, jobs)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]) if len(sys.argv) > 2 else __doc__)
