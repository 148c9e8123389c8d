"""suites: turns the words of the runner's command line into jobs."""

import os
import re
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import choose
from job import Job

USUAL_TIMEOUT = 30
QUICK_TIMEOUT = 60
DEBIAN_PYTHON = shutil.which("/usr/bin/python3") or sys.executable  # has the modules of deps.sh
ASAN = Path("build/asan")
# These jobs of `make check` get sanitizers only in the long run, as do the long unit tests.
SLOW_WITH_SANITIZERS = re.compile(
    r"unit/(routerd|sim)/|unit/logd/lead/(freeze|remove|removing|table|timers)$"
    r"|unit/logd/(chunk/shipped|consumers/memory_groups|dedup|fitness|join|seal|search|ship)$"
    r"|gateways/(adminctl|kafka_(pause|protect|topics|whole)|mirror|passwords|timer_commands)"
)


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
            if not re.search(files.get(Path(file), "/"), test):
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
    seed = os.environ["SEED"]
    is_slow = build.name in ("asan", "tsan")
    runs = os.environ.get("SIM_RUNS", "500" if is_slow else "6000")
    states = ["--states", os.environ.get("SEARCH_STATES", "30000" if is_slow else "150000")]
    members = ["--crashes", "0", "--messages", "3", "--terms", "3"]
    life = [f"{build}/tests/sim/life/life", "--seeds", os.environ.get("LIFE_RUNS", "30")]
    # A model in Python is the same in each build.
    keys = [] if is_slow else [Job("sim/keys", [sys.executable, "tests/sim/keys.py"], 5)]
    return [
        Job("sim/scripts", [sim, "--scripts", "tests/sim/scripts"], 1),
        Job("sim/search", [search, *states], 20),
        Job("sim/search_members", [search, *states, *members], 20),
        *keys,
        Job("sim/seeds", [sim, "--file", "tests/sim/seeds.txt", "--first", seed, "--seeds", runs], 40),
        Job("sim/life", [*life, "--first", seed], 20),
        Job("sim/plan", [f"{build}/tests/sim/plan/plan", "30", "3000", "48", seed], 3),
        Job("sim/mesh", [f"{build}/tests/sim/mesh/mesh", "150", "6", seed], 2),
    ]


def gateway_jobs(build: Path) -> list[Job]:
    """Return the tests with clients of other systems. The part that check.txt names is a job."""
    jobs = []
    for file in sorted(Path("tests/gateways").glob("*_test.py")):
        name, command = f"gateways/{file.stem[:-5]}", [DEBIAN_PYTHON, "-B", str(file), str(build)]
        if words := choose.check_lines().get(f"{name}/short", []):
            jobs.append(Job(f"{name}/short", command + words, 20))
        jobs.append(Job(name, command + [f"-{word}" for word in words], 30))
    return jobs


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
    mirrors = [DEBIAN_PYTHON, "-B", "tests/gateways/mirror_storm.py", str(build), "4", "2", "3"]
    shop = [DEBIAN_PYTHON, "-B", "tests/sdk/shop_example.py", str(build)]
    headers = [DEBIAN_PYTHON, "-B", "tests/gateways/header_routes.py", str(build)]
    library = {"PYTHONPATH": f"{build}/sdk/python"}
    return [
        Job("sdk/workers", storm, 60, is_long=True),
        Job("sdk/shop", shop, 30, environment=library),
        Job("sdk/headers", headers, 20, environment=library),
        Job("sdk/tables", tables, 30, environment=library),
        Job("sdk/mirrors", mirrors, 90, environment=library, is_long=True),
    ] + [
        Job(f"sdk/{name}", [*command, *words.split()], 60, is_long="scenarios" not in words)
        for name, words in parts.items()
    ]


def split_costly(jobs: list[Job]) -> tuple[list[Job], list[Job]]:
    """Return the jobs without the tests of costly.txt, and the jobs with only those."""
    cheap, costly = [], []
    for job in jobs:
        if job.name in choose.costly():
            costly.append(job)
            continue
        lines = [] if job.tests else choose.costly()  # a costly test in C is a job of its own
        tests = [Path(line).name for line in lines if line.startswith(f"{job.name}/")]
        cheap.append(replace(job, command=job.command + [f"-{test}" for test in tests]))
        if tests:
            costly.append(replace(job, command=job.command + tests))
    return cheap, costly


def is_sanitized(job: Job) -> bool:
    """Does this job of `make check` run with sanitizers?"""
    is_long_unit = job.name.startswith("unit/") and Path(job.name).name in job.tests
    return not is_long_unit and not SLOW_WITH_SANITIZERS.match(job.name)


def without_repeats(jobs: list[Job], taken: set[str]) -> list[Job]:
    """Return the jobs without the tests that are taken, and take the others."""
    left: dict[str, Job] = {}
    for job in jobs:
        if tests := [test for test in job.tests or [""] if f"{job.name}:{test}" not in taken]:
            taken.update(f"{job.name}:{test}" for test in tests)
            first = left.setdefault(job.name, replace(job, tests=[]))
            first.tests += filter(None, tests)
    return list(left.values())


def sanitized_check(build: Path) -> list[Job]:
    """Return the jobs of `make check`. Those that are quick with sanitizers come from ASAN."""
    in_full: set[str] = set()  # tests that would check less with sanitizers
    without_repeats(jobs_of(build, "unsanitized"), in_full)
    taken = set(in_full)
    jobs = without_repeats(list(filter(is_sanitized, jobs_of(ASAN, "sanitized"))), taken)
    others = without_repeats(jobs_of(build, "check"), taken - in_full)
    return [replace(job, name=f"{job.name}+asan") for job in jobs] + others


def jobs_of(build: Path, word: str) -> list[Job]:
    """Return the jobs that a word of the command line stands for."""
    tls = {"SYSTEM_TLS": "1"}
    if parts := choose.parts_of(word):
        jobs = [job for part in parts for job in jobs_of(build, part)]
        return split_costly(jobs)[1] if word == "costly" else jobs
    if word == "runner":
        return [Job(word, [sys.executable, "-B", "tests/lib/runner_test.py", str(build)], 10)]
    if choose.suite(word):
        jobs = simulations(build) + library_jobs(build) + gateway_jobs(build)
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
