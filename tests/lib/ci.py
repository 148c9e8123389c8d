"""ci: what `.ci/run` builds and tests beside `make check`, and what each part may cost.

    ci.py build    build everything from scratch; a warning is a failure
    ci.py rest     run the tests that `make check` lacks, and add the result of `make check`

The logs stay in build/ci, and the cost of each job in processor.txt there.
A part that is over its budget fails nothing, because machines
differ. Shrink its costliest job then, and keep the full size in long.sh; or add it to costly.txt.
"""

import os
import re
import shutil
import sys
from pathlib import Path

import choose
from job import Job
from runner import PROCESSORS, Queue, conclude, set_seed
from suites import ASAN, jobs_of, split_costly, without_repeats

LOGS, RELEASE = Path("build/ci"), Path("build/release")
WARNING = re.compile(r"^\S+\.[ch]:[0-9:]+ warning: .*|^.* \[-W\S+\]$", re.M)
# In processor seconds, when the compiler's cache is warm.
BUDGETS = {
    "lint, demo": 200,
    "fuzzers' inputs": 100,
    "unit, system": 700,
    "clients, manual": 750,
    "releases": 150,
    "judges, simulators": 200,
}
LAW_ROUNDS = "life1,interfaces,kept-at-disk,kept-drain-disk,erase-idle"
NATS_STORIES = "buckets1,consumers1,deadlines,jobs1,messages1,refusals1,streams1"


def shell(name: str, line: str, guess: float = 60, *, is_online: bool = False) -> Job:
    """Return a job for a command line."""
    return Job(name, ["sh", "-c", line], guess, is_online=is_online)


def builds() -> list[Job]:
    """Return what must be built and fetched before the tests."""
    make = f"make -s -j{PROCESSORS}"

    def make_for(build: Path, words: list[str]) -> str:
        targets = {target for word in words for target in choose.targets(str(build), word)}
        return f"{make} BUILD={build.name} {' '.join(sorted(targets))}"

    release = make_for(RELEASE, ["unit", "system", "sim", "sdk"])
    lines = {
        # These two share the generated files, so they take turns.
        "own": f"{release} {RELEASE}/tests/stalls.so && {make_for(ASAN, ['sanitized', 'replay'])}",
        "debian-13": "bash tests/packages/debian.sh --keep trixie "
        f"'sh tests/lib/deps.sh demo; {make} objects CCACHE_DEPEND=1 CFLAGS=-fsyntax-only'",
        "kafka": "sh tests/lib/jars.sh kafka",
        "old": "bash tests/compat/run.sh build",
    }
    return [shell(f"build/{name}", line, is_online=True) for name, line in lines.items()]


def tests() -> dict[str, list[Job]]:
    """Return the jobs of each part. A test runs only in the first list that has it."""
    taken: set[str] = set()

    def of(build: Path, words: str) -> list[Job]:
        jobs = [job for word in words.split() for job in jobs_of(build, word)]
        return without_repeats(split_costly(jobs)[0], taken)

    def make(name: str, words: str) -> Job:
        return shell(name, f"make -s BUILD=release {words}", 200, is_online=True)

    without_repeats(jobs_of(RELEASE, "check"), taken)
    releases = [path.parent.name for path in Path("tests/compat").glob("*/check.sh")]
    return {
        "lint, demo": [
            make("lint", "lint LINT_ONLY=fast UNRELEASED=1"),
            make("analysis", "lint LINT_ONLY=slow UNRELEASED=1"),
            shell("demo", "make -s demo"),
        ],
        "fuzzers' inputs": of(ASAN, "replay"),
        "unit, system": of(RELEASE, "unit system tls"),
        "clients, manual": of(RELEASE, "docs gateways sdk"),
        "releases": [
            shell(f"compat/{name}", f"bash tests/compat/run.sh {name}")
            for name in ["install", *releases]
        ],
        "judges, simulators": [
            make("laws", f"laws ROUND={LAW_ROUNDS} TURNS=2 MAINTENANCE=move,new-leader,crash"),
            make("order", "order SAMPLE=8 TEST_JOBS=2"),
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


def build_all() -> int:
    """Build everything from scratch. Return 1 if that fails."""
    for folder in LOGS, RELEASE, ASAN:  # ccache then repeats the warnings of each file
        shutil.rmtree(folder, ignore_errors=True)
    if build(Queue(LOGS), builds()):
        return 0
    print("0 passed, 1 failed")
    return 1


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


def result_of_check() -> tuple[int, int]:
    """Return how many tests of `make check` have passed and failed. No result is a failure."""
    found = re.findall(r"^(\d+) passed, (\d+) failed$", (LOGS / "check.txt").read_text(), re.M)
    return (int(found[-1][0]), int(found[-1][1])) if found else (0, 1)


def rest() -> int:
    """Run the other tests. Return 1 if any test has failed, also in `make check`."""
    set_seed()
    queue, parts = Queue(LOGS), tests()
    jobs = sorted((job for part in parts.values() for job in part), key=lambda job: -job.guess)
    queue.run(jobs, queue.most)
    print_costs(parts)
    return conclude(queue, jobs, result_of_check())


if __name__ == "__main__":
    # A version manager's wrapper script would slow down each start of Python.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    sys.exit({"build": build_all, "rest": rest}[sys.argv[1]]())
