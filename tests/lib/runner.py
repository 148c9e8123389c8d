#!/usr/bin/env python3
"""runner: run tests from one queue, the longest first, and end with "N passed, N failed".

    runner.py BUILD_DIR WORD...

A word is sim, replay, tls, sdk or gateways, or else a folder, a file, a page or part of a test's
name (choose.py).
With TLS=1 in the environment, all system tests have encrypted clients with a token.
With WITHOUT=system/faults, the tests whose names begin like this are left out.
With PERCENT=0-25, that part of the system tests and pages runs. The commit decides their order.
With QUICK=1, long tests are left out, and so are those that have not begun after half a minute.

Most tests wait most of the time. So three jobs run for each processor, and more while one has time
to spare, up to TEST_JOBS. Each job has a network namespace of its own, so that ports never collide;
where that is not allowed, one job runs at a time. Logs and times stay in BUILD_DIR/tests/log/.

A test that fails is run once more, alone; so is a page, and a job of the libraries or gateways. If
it then passes, it is listed as flaky. The summary ends with the causes of the failures.
"""

import ctypes
import json
import math
import os
import re
import shutil
import subprocess
import sys
import time
import zlib
from dataclasses import dataclass, field
from pathlib import Path

import choose

RESULT = re.compile(r"^(ok|FAILED) (\w+) ([0-9.]+) s$", re.M)
SKIPPED = re.compile(r"^skipped (\w+): .*", re.M)
CHECKS = re.compile(r"^[0-9]+%: Checks: ([0-9]+)|^([0-9]+) passed, [0-9]+ failed$", re.M)
CAUSE = re.compile(r".*(?::[0-9]+:[FE]:|ERROR: |runtime error:|SUMMARY: |FAILED ).*")
CHATTER = re.compile(r"time=.* level=(debug|info) |ok \w+ [0-9.]+ s$|railgun: .* Event\(")
# Of a traceback of Python: the innermost place, and the exception.
EXCEPTION = re.compile(r'^  (File ".*)\n(?:    .*\n)*(\w.*)', re.M)
OWN_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
REAPER = ["sh", "-c", '"$@"; exit', "sh"]  # waits for adopted processes, too
PR_SET_CHILD_SUBREAPER = 36
# Long stacks of allocations cost much time, so only the second run of a failed test has them.
FULL_ASAN = {"ASAN_OPTIONS": "handle_sigill=1"}
FAST_ASAN = {"ASAN_OPTIONS": "handle_sigill=1:malloc_context_size=8:quarantine_size_mb=64"}
USUAL_TIMEOUT = 30
QUICK_TIMEOUT = 60
QUICK_SECONDS = 30
DEBIAN_PYTHON = shutil.which("/usr/bin/python3") or sys.executable  # has the modules of deps.sh
PROCESSORS = len(os.sched_getaffinity(0))


@dataclass
class Job:
    """One command: some tests of a test program, or another check."""

    name: str
    command: list[str]
    guess: float  # of its seconds, until it was timed
    tests: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    is_long: bool = False
    seconds: float = 0
    processor_seconds: float = 0
    status: int = 0
    output: str = ""

    def results(self) -> dict[str, float]:
        """Return the tests that passed, with their seconds."""
        return {name: float(s) for how, name, s in RESULT.findall(self.output) if how == "ok"}

    def failures(self) -> list[str]:
        """Return the tests that did not pass, or the job's name if it failed in another way."""
        missing = [test for test in self.tests if test not in self.results()]
        return missing or ([self.name] if self.status != 0 else [])

    def causes(self) -> list[str]:
        """Return the lines that say why it failed, or else its last lines."""
        lines = [line for line in self.output.splitlines() if line and not CHATTER.match(line)]
        causes = list(filter(CAUSE.match, lines))
        before = [f"after {name}" for name in self.results()][-1:] if not causes else []
        causes += [f"{what} ({where})" for where, what in EXCEPTION.findall(self.output)]
        if not self.tests:
            causes = (causes or lines[-9:]) + before
        return [line[:600] for line in causes[:10] or lines[-10:]]

    def again(self, name: str) -> "Job | None":
        """Return the job that repeats one of its failures, if load can have caused that."""
        if name in self.tests:
            return Job(f"{self.name}/{name}.again", self.command, 0, [name], self.environment)
        if name.startswith(("sdk/", "gateways/")) or name.endswith(".md"):
            return Job(f"{name}.again", self.command, 0, [], self.environment)
        return None


def test_jobs(build: Path, files: dict[Path, str], environment: dict[str, str]) -> list[Job]:
    """Return a job for each system test and each long test, and one for the rest of each file."""
    jobs: dict[str, Job] = {}
    for program in sorted(set(map(choose.program_of, files))):
        listed = subprocess.check_output([build / program, "--list"], text=True)
        is_system = program.is_relative_to(choose.SYSTEM)
        own = dict(environment) if is_system else {}
        # The tests of logd would mostly wait for the disk, and need little space.
        if program == choose.UNIT / "logd/test" and shutil.disk_usage("/dev/shm").free > 4e9:
            own["TEST_DIR"] = "/dev/shm"
        for test, file, timeout in map(str.split, listed.splitlines()):
            if files.get(Path(file), "/") not in test:
                continue
            name = file.removeprefix("tests/").removesuffix("_test.c")
            is_alone = is_system or int(timeout) > USUAL_TIMEOUT
            if is_alone:
                name += f"/{test}" + "+tls" * ("SYSTEM_TLS" in own)
            job = jobs.setdefault(name, Job(name, [str(build / program)], 0, [], own))
            job.tests.append(test)
            job.is_long = int(timeout) > QUICK_TIMEOUT
            job.guess += int(timeout) / (6 if is_system else 3 if is_alone else 100)
    return list(jobs.values())


def simulations(build: Path) -> list[Job]:
    """Return the checks of the consensus core: transcripts, all small states, random clusters."""
    sim, search = f"{build}/tests/sim/sim", f"{build}/tests/sim/search"
    is_slow = build.name in ("asan", "tsan")
    seeds = os.environ.get("SIM_SEEDS", "500" if is_slow else "6000")
    states = ["--states", os.environ.get("SEARCH_STATES", "30000" if is_slow else "150000")]
    members = ["--crashes", "0", "--messages", "3", "--terms", "3"]
    life = [f"{build}/tests/sim/life/life", "--seeds", os.environ.get("LIFE_SEEDS", "30")]
    # A model in Python is the same in each build.
    keys = [] if is_slow else [Job("sim/keys", [sys.executable, "tests/sim/keys.py"], 5)]
    return [
        Job("sim/scripts", [sim, "--scripts", "tests/sim/scripts"], 1),
        Job("sim/search", [search, *states], 20),
        Job("sim/search_members", [search, *states, *members], 20),
        *keys,
        Job("sim/seeds", [sim, "--file", "tests/sim/seeds.txt", "--seeds", seeds], 40),
        Job("sim/life", life, 20),
        Job("sim/plan", [f"{build}/tests/sim/plan/plan", "30", "3000", "48"], 3),
        Job("sim/mesh", [f"{build}/tests/sim/mesh/mesh", "150", "6", "1"], 2),
    ]


def gateway_jobs(build: Path) -> list[Job]:
    """Return the tests with clients of other systems."""
    return [
        Job(f"gateways/{file.stem[:-5]}", [DEBIAN_PYTHON, "-B", str(file), str(build)], 30)
        for file in sorted(Path("tests/gateways").glob("*_test.py"))
    ]


def library_jobs(build: Path) -> list[Job]:
    """Return the tests of the libraries."""
    parts = {
        "c": "scenarios c",
        "python/blocking": "scenarios python",
        "python/asyncio": "scenarios asyncio",
        "js/node": "scenarios node",
        "js/chromium": "scenarios chromium",
        "manual": "manual",
        "faults": "faults",
        "jobs": "jobs c python node",
    }
    for language in "python", "js":
        parts |= {f"{language}/{part}": f"{part} {language}" for part in ("package", "install")}
    command = [DEBIAN_PYTHON, "-B", "tests/sdk/sdk_run.py", str(build)]
    storm = [DEBIAN_PYTHON, "-B", "tests/sdk/worker_storm.py", str(build)]
    tables = [DEBIAN_PYTHON, "-B", "tests/gateways/table_storm.py", str(build)]
    return [
        Job("sdk/workers", storm, 60, is_long=True),
        Job("sdk/tables", tables, 30, environment={"PYTHONPATH": f"{build}/sdk/python"}),
    ] + [
        Job(f"sdk/{name}", [*command, *words.split()], 60, is_long="scenarios" not in words)
        for name, words in parts.items()
    ]


def jobs_of(build: Path, word: str) -> list[Job]:
    """Return the jobs that a word of the command line stands for."""
    tls = {"SYSTEM_TLS": "1"}
    if word == "sim":
        return simulations(build)
    if choose.suite(word):
        jobs = library_jobs(build) + gateway_jobs(build)
        return [job for job in jobs if Path(job.name).is_relative_to(word)]
    if word == "replay":
        targets = sorted(file.stem for file in Path("tests/fuzz").glob("*_fuzz.c"))
        return [
            Job(f"replay/{t}", [f"{build}/tests/fuzz/{t}", f"tests/fuzz/corpus/{t[:-5]}"], 1)
            for t in targets
        ]
    if choose.pages(word):
        runner = [sys.executable, "-B", "tests/docs/run.py", f"{build}/bin"]
        return [Job(page, [*runner, page], 30) for page in choose.pages(word)]
    if word == "tls":
        return test_jobs(build, {file: "_member_" for file in choose.below("system")}, tls)
    return test_jobs(build, choose.choose(word), tls if os.environ.get("TLS") else {})


def part_of(jobs: list[Job], percent: str) -> list[Job]:
    """Return the system tests and pages in a range such as 0-25, and all other jobs."""
    commit = subprocess.run(["git", "rev-parse", "HEAD"], capture_output=True, check=False).stdout
    part = range(*map(int, percent.split("-")))
    return [
        job
        for job in jobs
        if not (job.name.startswith(("system/", "gateways/")) or job.name.endswith(".md"))
        or zlib.crc32(commit + job.name.encode()) % 100 in part
    ]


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
        self.defaults = FAST_ASAN
        trial = subprocess.run([*OWN_NETWORK, "true"], capture_output=True, check=False)
        self.prefix = OWN_NETWORK if trial.returncode == 0 else []
        self.most = int(os.environ.get("TEST_JOBS", 6 * PROCESSORS)) if self.prefix else 1
        self.running: dict[int, tuple[Job, float, subprocess.Popen[bytes]]] = {}

    def log_of(self, job: Job) -> Path:
        """Return the file for the output of a job."""
        return self.logs / f"{job.name.replace('/', '.')}.log"

    def start(self, job: Job) -> None:
        """Start a job."""
        command = [*self.prefix, *REAPER, *job.command, *(f"={test}" for test in job.tests)]
        with self.log_of(job).open("w") as log:
            process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self.defaults | dict(os.environ) | job.environment,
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
            job.output = self.log_of(job).read_text(errors="replace")
            if job.failures():
                print(f"FAILED {job.name} ({self.log_of(job)})", flush=True)

    def run(self, jobs: list[Job], most: int, until: float = math.inf) -> list[Job]:
        """Run the jobs in their order. Return those that have not begun by the time `until`."""
        waiting = jobs[::-1]
        least = min(most, 3 * PROCESSORS)
        ticks, measured, told = processor_ticks(), time.monotonic(), time.monotonic()
        while self.running or (waiting and time.monotonic() < until):
            has_room = len(self.running) < least
            if time.monotonic() > measured + 0.4:
                (spare, total), ticks, measured = ticks, processor_ticks(), time.monotonic()
                has_room |= len(self.running) < most and ticks[0] - spare > 0.2 * (ticks[1] - total)
            if time.monotonic() > told + 60:
                told = time.monotonic()
                print(f"{len(waiting)} of {len(jobs)} jobs wait, {len(self.running)} run", flush=True)
            if waiting and has_room and time.monotonic() < until:
                self.start(waiting.pop())
            else:
                time.sleep(0.02)
            self.collect()
        return waiting


def try_again(queue: Queue, jobs: list[Job]) -> tuple[list[str], int, int]:
    """Run failed tests alone. Return what to report, and how many failed and were flaky."""
    report: list[str] = []
    failed = flaky = 0
    queue.defaults = FULL_ASAN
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
                flaky += 1
                report[:0] = [f"flaky: {name} failed, then passed alone", *job.causes()]
    return report, failed, flaky


def count_passed(job: Job) -> int:
    """Return how many checks of a job passed at the first attempt, without skipped tests."""
    if job.tests:
        return len(job.results().keys() - set(SKIPPED.findall(job.output)))
    counts = [int(one or other) for one, other in CHECKS.findall(job.output)]
    return 0 if job.status != 0 else sum(counts) or int(not SKIPPED.search(job.output))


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


def main(build: Path, words: list[str]) -> int:
    """Run the tests. Return 1 if one failed, or none ran."""
    logs = build / "tests/log"
    logs.mkdir(parents=True, exist_ok=True)
    times_file = logs / "seconds.json"
    times: dict[str, float] = json.loads(times_file.read_text()) if times_file.exists() else {}
    jobs = list({job.name: job for word in words for job in jobs_of(build, word)}.values())
    if without := os.environ.get("WITHOUT"):
        jobs = [job for job in jobs if not job.name.startswith(without)]
    if percent := os.environ.get("PERCENT"):
        jobs = part_of(jobs, percent)
    jobs.sort(key=lambda job: -times.get(job.name, job.guess))
    queue = Queue(logs)
    if os.environ.get("QUICK"):
        jobs = run_quickly(queue, jobs, words)
    else:
        queue.run(jobs, queue.most)
    times |= {job.name: round(job.seconds, 2) for job in jobs}
    times_file.write_text(json.dumps(times))
    costs = sorted(((job.processor_seconds, job.name) for job in jobs), reverse=True)
    (logs / "processor.txt").write_text("".join(f"{s:.2f} {name}\n" for s, name in costs))
    report, failed, flaky = try_again(queue, jobs)
    print_slowest(jobs)
    skipped = {match[1]: match[0] for job in jobs for match in SKIPPED.finditer(job.output)}
    passed = sum(map(count_passed, jobs)) + flaky
    print(*skipped.values(), *report, f"{len(skipped)} skipped, {flaky} flaky", sep="\n")
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0 or passed + len(skipped) == 0)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]) if len(sys.argv) > 2 else __doc__)
