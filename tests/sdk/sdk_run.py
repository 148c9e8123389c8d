#!/usr/bin/env python3
"""sdk_run: runs one part of the tests of the libraries. Ends with "N passed, N failed".

    sdk_run.py BUILD_DIR scenarios LIBRARY [WORD]   the scenarios whose names contain the word
    sdk_run.py BUILD_DIR faults [LIBRARY...]        bad days of three nodes
    sdk_run.py BUILD_DIR jobs LIBRARY...            long jobs while leaders and nodes change
    sdk_run.py BUILD_DIR package python|js          the package's own tests
    sdk_run.py BUILD_DIR install python|js          installs it in each way, and runs its example
    sdk_run.py BUILD_DIR manual [LANGUAGE...]       the examples of the manual
"""

import itertools
import os
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import sdk_packages
from bad_days import BadDay, Programs
from chromium_host import Page, Site
from long_jobs import LongJobs, Team
from scenarios import SCENARIOS, Scene
from sdk_drivers import LIBRARIES, Driver, InPage, Process
from sdk_nodes import running

sys.path.append(str(sdk_packages.ROOT / "tests/docs"))

import library_examples  # noqa: E402


class Run:
    """Nodes, drivers and the count of results. `stack` ends the nodes and drivers."""

    def __init__(self, build: Path, stack: ExitStack, libraries: list[str], nodes: int) -> None:
        self.build, self.stack = build, stack
        self.passed = self.failed = 0
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="railgun-sdk.")))
        site = Site(build / "sdk/node_modules/railgun") if "chromium" in libraries else None
        if site:
            os.environ["RAILGUN_FRONTD_HTTP_ORIGINS"] = site.origin
        self.nodes = stack.enter_context(running(self.folder, nodes))
        self.server = self.nodes[0].adminctl("user", "add", "tester", "--role", "operator")
        if site:
            self.page = Page(site, self.folder / "profile", self.server.partition("?ca=")[2])
            stack.callback(self.page.close)

    def new_driver(self, library: str) -> Driver:
        """Start a driver."""
        driver = InPage(self.page) if library == "chromium" else Process(library, self.build)
        self.stack.callback(driver.kill)
        return driver

    def check(self, name: str, test: Callable[[], object]) -> bool:
        """Run a test, and report its result."""
        start = time.monotonic()
        try:
            test()
        except Exception as error:
            traceback.print_exc(file=sys.stdout)
            late = " (timeout)" * isinstance(error, (TimeoutError, subprocess.TimeoutExpired))
            print(f"FAILED {name} {time.monotonic() - start:.1f} s{late}", flush=True)
            self.failed += 1
            return False
        print(f"ok {name} {time.monotonic() - start:.1f} s", flush=True)
        self.passed += 1
        return True

    def scenarios(self, library: str, word: str = "") -> None:
        """Run scenarios. They share the node, and the drivers until one fails."""
        drivers: list[Driver] = []

        def play(scenario: Callable[[Scene], None], namespace: str) -> None:
            def spare_driver() -> Driver:
                if len(drivers) == len(scene.connected):
                    drivers.append(self.new_driver(library))
                return next(driver for driver in drivers if driver not in scene.connected)

            scene = Scene(library, self.nodes[0], namespace, spare_driver)
            scenario(scene)
            for driver in scene.connected:
                driver("disconnect")

        def finish() -> None:
            for driver in drivers:
                driver.finish()

        for number, scenario in enumerate(SCENARIOS):
            name = scenario.__name__
            if word in name and not self.check(name, partial(play, scenario, f"n{number}")):
                while drivers:
                    drivers.pop().kill()
        self.check("the_drivers_end_well", finish)

    def faults(self, libraries: list[str]) -> None:
        """Run the bad day. Programs know only one node at first, and use TLS and a token."""
        server = self.server.partition("@")[0] + f"@{self.nodes[0].address}/?ca="
        server += self.server.partition("?ca=")[2]
        programs = [Programs(one, partial(self.new_driver, one), server) for one in libraries]
        start = time.monotonic()
        for name in BadDay(self.nodes, programs).run():
            print(f"ok {name} {time.monotonic() - start:.1f} s", flush=True)
            start = time.monotonic()
            self.passed += 1

    def jobs(self, libraries: list[str]) -> None:
        """Run the tests of long jobs. They share the cluster, so the first failure ends them."""
        teams = [Team(library, self.new_driver) for library in libraries]
        all(self.check(name, test) for name, test in LongJobs(self.nodes, teams).tests())

    def manual(self, languages: list[str]) -> None:
        """Run the examples of the manual."""
        for page, language in itertools.product(library_examples.pages(), languages):
            name = f"{page.stem.lower().replace('-', '_')}_in_{language}"
            roles = ["--role", "admin,write,consume"]
            server = self.nodes[0].adminctl("--namespace", name, "user", "add", name, *roles)
            folder = Path(tempfile.mkdtemp(dir=self.folder))
            test = partial(library_examples.run_page, page, language, self.build, folder, server)
            self.check(f"the_examples_of_{name}_work", test)


def main(build: Path, part: str, words: list[str]) -> int:
    """Run a part. Return 1 if a test failed."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes are ended
    os.environ["PATH"] = f"{build}/bin:{os.environ['PATH']}"
    os.environ["RAILGUN_BIN"] = f"{build}/bin"
    words = words or (LIBRARIES if part == "faults" else ["c", "python", "js"])
    javascript = {"js", "node", "chromium"} & set(words)
    if javascript and not (build / "sdk/node_modules").exists():
        name = "_".join([part, *sorted(javascript)])
        print(f"skipped {name}: npm could not install what sdk/js needs")
        if words[0] in javascript:
            return 0
        words = [word for word in words if word not in javascript]
    with ExitStack() as stack:
        run = Run(build, stack, words, 3 if part in ("faults", "jobs") else 1)
        if part == "faults":
            run.faults(words)
        elif part == "jobs":
            run.jobs(words)
        elif part == "manual":
            run.manual(words)
        elif part == "scenarios":
            run.scenarios(*words)
        else:
            os.environ["RAILGUN_SERVER"] = run.nodes[0].address
            for test in sdk_packages.TESTS[part, words[0]]:
                folder = Path(tempfile.mkdtemp(dir=run.folder))
                run.check(test.__name__, partial(test, build / "sdk", folder))
    print(f"{run.passed} passed, {run.failed} failed")
    return int(run.failed > 0)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    sys.exit(main(Path(sys.argv[1]).resolve(), sys.argv[2], sys.argv[3:]))
