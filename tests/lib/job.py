"""job: one command of the runner, and what its output says about its tests.

A test ends with the line "ok NAME 1.0 s" or "FAILED NAME ...". If it has only waited in vain, that
line ends with "(timeout)". A script may also end with Python's traceback of a timeout.
"""

import re
from dataclasses import dataclass, field, replace

from crashes import CRASH, SANITIZER

RESULT = re.compile(r"^(ok|FAILED) (\w+) ([0-9.]+) s(?: \(timeout\))?$", re.M)
SKIPPED = re.compile(r"^skipped (\w+): .*", re.M)
CHECKS = re.compile(r"^[0-9]+%: Checks: ([0-9]+)|^(?:lint: )?([0-9]+) passed, [0-9]+ failed$", re.M)
CAUSE = re.compile(r".*(?::[0-9]+:[FE]:|ERROR: |runtime error:|SUMMARY: |FAILED |CRASH in ).*")
CHATTER = re.compile(r"time=.* level=(debug|info) |ok \w+ [0-9.]+ s$|railgun: .* Event\(")
# Of a traceback of Python: the innermost place, and the exception.
EXCEPTION = re.compile(r'^  (File ".*)\n(?:    .*\n)*(\w.*)', re.M)
TIMEOUT = re.compile(r"(TimeoutError|subprocess\.TimeoutExpired)\b")
REPORT = re.compile(rf"^CRASH in |{SANITIZER}", re.M)  # fails a job even if its tests have passed


def is_only_timeout(output: str) -> bool:
    """Does the output show a timeout, and no failure of another kind?"""
    are_timeouts = [line.endswith(" (timeout)") for line in re.findall(r"^FAILED .*", output, re.M)]
    are_timeouts += [bool(TIMEOUT.match(what)) for _, what in EXCEPTION.findall(output)]
    return bool(are_timeouts) and all(are_timeouts) and not CRASH.search(output)


@dataclass
class Job:
    """One command: some tests of a test program, or another check."""

    name: str
    command: list[str]
    guess: float  # of its seconds, until it was timed
    tests: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    is_long: bool = False
    is_online: bool = False  # it fetches packages, so it gets no network of its own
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
        return missing or ([self.name] if self.status != 0 or REPORT.search(self.output) else [])

    def causes(self) -> list[str]:
        """Return the lines that say why it failed, or else its last lines."""
        lines = [line for line in self.output.splitlines() if line and not CHATTER.match(line)]
        causes = list(filter(CAUSE.match, lines))
        before = [f"after {name}" for name in self.results()][-1:] if not causes else []
        causes += [f"{what} ({where})" for where, what in EXCEPTION.findall(self.output)]
        if not self.tests:
            causes = (causes or lines[-9:]) + before
        return [line[:600] for line in causes[:10] or lines[-10:]]

    def output_of(self, test: str) -> str:
        """Return what one of its tests has printed, with the result."""
        start = 0
        for result in RESULT.finditer(self.output):
            if result[2] == test:
                return self.output[start : result.end()]
            start = result.end()
        return ""

    def again(self, name: str) -> "Job | None":
        """Return the job that repeats one of its failures, if that was only a timeout."""
        if self.status != 1 or REPORT.search(self.output):
            return None
        if name in self.tests and is_only_timeout(self.output_of(name)):
            return Job(f"{self.name}/{name}.again", self.command, 0, [name], self.environment)
        if not self.tests and is_only_timeout(self.output):
            return replace(self, name=f"{name}.again")
        return None

    def count_passed(self) -> int:
        """Return how many of its checks have passed, without skipped tests."""
        if self.tests:
            return len(self.results().keys() - set(SKIPPED.findall(self.output)))
        counts = [int(one or other) for one, other in CHECKS.findall(self.output)]
        return 0 if self.failures() else sum(counts) or int(not SKIPPED.search(self.output))

    def has_fixed_ports(self) -> bool:
        """Would it collide with another such job in the same network?"""
        kinds = "sdk/", "gateways/", "compat/", "beside-", "demo"
        return self.name.startswith(kinds) or self.name.endswith(".md")
