"""ci: what `.ci/run` builds and tests, and what each part may cost.

The builds come first. Then all tests run from one queue. The logs stay in build/ci, and the cost of
each job in processor.txt there. A part that is over its budget fails nothing, because machines
differ. Shrink its costliest job then, and keep the full size in long.sh; or add it to costly.txt.
"""

import os
import re
import shutil
import sys
import time
from pathlib import Path

import choose
from job import Job
from runner import PROCESSORS, Queue, conclude, set_seed, without_repeats
from suites import jobs_of, split_costly

LOGS, RELEASE, ASAN = Path("build/ci"), Path("build/release"), Path("build/asan")
WARNING = re.compile(r"^\S+\.[ch]:[0-9:]+ warning: .*|^.* \[-W\S+\]$", re.M)
# In processor seconds, when the compiler's cache is warm.
BUDGETS = {
    "builds, lint, demo": 400,
    "sanitizers": 500,
    "unit, system": 700,
    "clients, manual": 750,
    "releases": 150,
    "judges, simulators": 200,
}
NATS_STORIES = "buckets1,consumers1,deadlines,jobs1,messages1,refusals1,streams1"
# These jobs of `make check` get sanitizers only in the long run, as do the long unit tests.
SLOW_WITH_SANITIZERS = re.compile(
    r"unit/(routerd|sim)/|unit/logd/lead/(freeze|remove|removing|table|timers)$"
    r"|unit/logd/(chunk/shipped|consumers/memory_groups|dedup|fitness|join|seal|search|ship)$"
    r"|gateways/(adminctl|kafka_(pause|protect|topics|whole)|mirror|passwords|timer_commands)"
)


def shell(name: str, line: str, guess: float = 60, *, is_online: bool = False) -> Job:
    """Return a job for a command line."""
    return Job(name, ["sh", "-c", line], guess, is_online=is_online)


def sanitized_words() -> list[str]:
    """Return `make check` and the fuzzers' inputs, without the system tests: they compile long."""
    return [
        word
        for word in [*choose.parts_of("check"), "replay"]
        if not any(file.is_relative_to(choose.SYSTEM) for file in choose.files_of(word))
    ]


def builds() -> list[Job]:
    """Return what must be built and fetched before the tests."""
    make = f"make -s -j{PROCESSORS}"

    def make_for(build: Path, words: list[str]) -> str:
        targets = {target for word in words for target in choose.targets(str(build), word)}
        return f"{make} BUILD={build.name} {' '.join(sorted(targets))}"

    release = make_for(RELEASE, ["unit", "system", "sim", "sdk"])
    lines = {
        # These two share the generated files, so they take turns.
        "own": f"{release} {RELEASE}/tests/stalls.so && {make_for(ASAN, sanitized_words())}",
        "debian-13": "bash tests/packages/debian.sh --keep trixie "
        f"'sh tests/lib/deps.sh demo; {make} objects CCACHE_DEPEND=1 CFLAGS=-fsyntax-only'",
        "kafka": "sh tests/lib/jars.sh kafka",
        "old": "bash tests/compat/run.sh build",
    }
    return [shell(f"build/{name}", line, is_online=True) for name, line in lines.items()]


def is_sanitized(job: Job) -> bool:
    """Does this job of `make check` run with sanitizers?"""
    is_long_unit = job.name.startswith("unit/") and Path(job.name).name in job.tests
    return not is_long_unit and not SLOW_WITH_SANITIZERS.match(job.name)


def tests() -> dict[str, list[Job]]:
    """Return the jobs of each part. A test runs only in the first list that has it."""
    taken: set[str] = set()

    def of(build: Path, words: str) -> list[Job]:
        jobs = [job for word in words.split() for job in jobs_of(build, word)]
        jobs = [job for job in split_costly(jobs)[0] if build != ASAN or is_sanitized(job)]
        return without_repeats(jobs, taken)

    def make(name: str, words: str) -> Job:
        return shell(name, f"make -s BUILD=release {words}", 200, is_online=True)

    in_full = of(RELEASE, "unsanitized")
    for job in in_full:
        job.name += "+unsanitized"  # the other tests of its file are a job, too
    releases = [path.parent.name for path in Path("tests/compat").glob("*/check.sh")]
    return {
        "builds, lint, demo": [
            make("lint", "lint LINT_ONLY=fast UNRELEASED=1"),
            make("analysis", "lint LINT_ONLY=slow UNRELEASED=1"),
            shell("demo", "make -s demo"),
        ],
        "sanitizers": of(ASAN, " ".join(sanitized_words())),
        "unit, system": in_full + of(RELEASE, "unit system tls"),
        "clients, manual": of(RELEASE, "docs gateways sdk"),
        "releases": [
            shell(f"compat/{name}", f"bash tests/compat/run.sh {name}")
            for name in ["install", *releases]
        ],
        "judges, simulators": [
            make("laws", "laws ROUND=life1 TURNS=2 MAINTENANCE=move,new-leader,crash"),
            make("beside-kafka", "beside-kafka NODES=3 ROUND=1 PERCENT=20"),
            make("beside-nats", f"beside-nats NODES=3 STORY={NATS_STORIES}"),
            make("beside-rabbit", "beside-rabbit NODES=3"),
            *of(RELEASE, "all"),
        ],
    }


def build(queue: Queue, jobs: list[Job]) -> bool:
    """Run the builds and print their times. Have all passed without a warning?"""
    queue.run(jobs, 2)  # one compiles while the other waits for a download
    for job in jobs:
        print(f"{job.name} took {job.seconds:.0f} s")
        warnings = WARNING.findall(job.output)
        if warnings or job.status:
            print(job.output[-4000:], *warnings[:20], f"FAILED {job.name}", sep="\n")
            return False
    return True


def print_costs(parts: dict[str, list[Job]]) -> None:
    """Print the processor seconds of each job, and of each part beside its budget."""
    for name, jobs in parts.items():
        print(f"=== {name}: processor seconds, seconds, job")
        for job in sorted(jobs, key=lambda job: -job.processor_seconds):
            print(f"{job.processor_seconds:7.1f} {job.seconds:6.1f}  {job.name}")
    for name, jobs in parts.items():
        cost = sum(job.processor_seconds for job in jobs)
        verdict = ", over its budget" * (cost > BUDGETS[name])
        print(f"=== {name:20} {cost:5.0f} of {BUDGETS[name]} processor seconds{verdict}")


def main() -> int:
    """Build and test. Return 1 if anything has failed."""
    start = time.monotonic()
    # A version manager's wrapper script would slow down each start of Python.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    os.environ["SIM_RUNS"] = "500"
    os.environ["UPGRADES"] = "last"  # for tests/compat
    os.environ["ROUNDS"] = "6"  # drawn users in gateways/rights
    os.environ["PARTITION_FAULTS"] = "2"
    os.environ["CCACHE_DEPEND"] = "1"  # with an empty cache, no file is preprocessed twice
    set_seed()
    for folder in LOGS, RELEASE, ASAN:  # ccache then repeats the warnings of each file
        shutil.rmtree(folder, ignore_errors=True)
    queue, built = Queue(LOGS), builds()
    if not build(queue, built):
        print("0 passed, 1 failed")
        return 1
    parts = tests()
    jobs = sorted((job for part in parts.values() for job in part), key=lambda job: -job.guess)
    queue.run(jobs, queue.most)
    parts["builds, lint, demo"] += built
    print_costs(parts)
    print(f"=== {time.monotonic() - start:.0f} s in all")
    return conclude(queue, built + jobs)


if __name__ == "__main__":
    sys.exit(main())
