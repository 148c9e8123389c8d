"""The rows for the Python library. Debian has no client of a peer for Python to put beside it."""
import functools
import os
import shutil
import sys

import report
from comparison import OTHER_BUILD, OURS, Side, Step, compare
from our_server import Railgun
from processes import Command, Options, Run, output_of
from report import Section
from settings import Settings

HERE = os.path.dirname(os.path.abspath(__file__))
LOAD = os.path.join(HERE, "python_load.py")
BUILD = os.path.join(HERE, "..", "sdk", "python", "backend", "railgun_build.py")
PYTHON = shutil.which("/usr/bin/python3") or sys.executable  # Debian's, as for the tests


@functools.cache
def library(programs: str) -> str:
    """Builds the library that belongs to these programs. Returns its folder, for PYTHONPATH."""
    folder = os.path.join(os.path.dirname(programs), "bench", "python")
    output_of([PYTHON, "-B", BUILD, "--package", folder,
               "--archives", os.path.join(programs, "..", "lib")])
    return folder


class WithPython(Railgun):
    def run(self, work: str, stream: str, options: Options) -> Run:
        words = [PYTHON, "-B", LOAD, *work.split(), f"127.0.0.1:{self.port()}", stream,
                 str(options["count"])]
        return self.measure(Command(words, {"PYTHONPATH": library(self.settings.programs)}))


def on_one_node(settings: Settings) -> Section:
    many, few = {"count": settings.records(3_000_000)}, {"count": settings.records(2_000)}
    steps = [step for form in ("blocking", "asyncio") for step in (
        Step(f"publish in the background, {form}", f"{form} publish", form, many),
        Step(f"consume and acknowledge each, {form}", f"{form} consume", form, many),
        Step(f"publish one at a time, {form}", f"{form} single", f"{form}-single", few))]
    sides = [Side(OURS, lambda: WithPython(settings, settings.programs), steps)]
    if settings.against:
        sides.append(Side(OTHER_BUILD, lambda: WithPython(settings, settings.against), steps))
    results = compare(settings, sides, list)
    return Section(report.rates(results) + report.processor_times(results), results)
