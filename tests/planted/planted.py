#!/usr/bin/env python3
"""planted: build a program with one known bug at a time, and let the tests find it.

    planted.py                       check that every bug can still be planted
    planted.py LISTS BUILD_DIR COUNT plant COUNT bugs, chosen by the commit; 0: all

LISTS are names of the files *.txt here. Below the name of a bug are its changes: a
file, the text to find ("- "), which the file must have exactly once, and the text that replaces it
("+ "). The text to find may have other line breaks than the file. Lines with "#" are comments. The
changes are made in copies of the files.

The Makefile sets CC, CFLAGS, LINK and LIBRARIES. BUG=n plants only that bug.
"""

import os
import random
import re
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent
STORM_SEEDS = 1, 1, 2, 3, 4  # a storm meets a bug only by chance


class Change(NamedTuple):
    """What to change in a file: the lines to find, and those that replace them."""

    file: str
    old: list[str]
    new: list[str]


class Bug(NamedTuple):
    """A bug of the list."""

    number: int
    name: str
    rule: str
    changes: list[Change]


def bugs(which: str) -> list[Bug]:
    """Read the bugs of a list, whose first paragraph is a comment."""
    found = []
    for paragraph in (HERE / f"{which}.txt").read_text().strip().split("\n\n")[1:]:
        head, *lines = paragraph.splitlines()
        number, name, *rule = head.partition(":")[0].split()
        changes: list[Change] = []
        for line in lines:
            if line[0] in "-+":
                (changes[-1].old if line[0] == "-" else changes[-1].new).append(line[2:])
            elif line[0] != "#":
                changes.append(Change(line, [], []))
        found.append(Bug(int(number), name, " ".join(rule), changes))
    return found


def plant(bug: Bug) -> dict[str, str]:
    """Return the changed files. End the program if a text to find is not there exactly once."""
    files: dict[str, str] = {}
    for file, old, new in bug.changes:
        text = files.get(file) or (Path(file).read_text() if Path(file).exists() else "")
        words = " ".join(old).split()
        before, *after = re.split(r"\s+".join(map(re.escape, words)), text)
        if len(after) != 1:
            sys.exit(
                f"{file} must have this text once, but has it {len(after)} times:\n"
                f"    {' '.join(words)}\n"
                f"Adapt the bug {bug.name} in tests/planted to the new code."
            )
        files[file] = before + "\n".join(new) + after[0]
    return files


def build(bug: Bug, objects: list[Path], program: Path) -> None:
    """Compile the changed files, and link them before the libraries, which have the other files."""
    compiler = os.environ["CC"].split()
    flags = shlex.split(os.environ["CFLAGS"])
    program.parent.mkdir(parents=True)
    for file, text in plant(bug).items():
        copy = program.parent / file.replace("/", "_")  # two files can have the same name
        copy.write_text(text)
        objects = [copy.with_suffix(".o"), *objects]
        subprocess.run([*compiler, *flags, "-w", "-c", copy, "-o", objects[0]], check=True)
    flags, libraries = os.environ["LINK"].split(), os.environ["LIBRARIES"].split()
    subprocess.run([*compiler, *flags, "-o", program, *objects, *libraries], check=True)


def run(folder: Path, *command: str | Path) -> tuple[int, str]:
    """Run a test for at most ten minutes. Return its exit status and output."""
    with (folder / "log").open("w+", errors="replace") as log:
        status = subprocess.run(["timeout", "600", *command], stdout=log, stderr=log, check=False)
        log.seek(0)
        return status.returncode, log.read()


def find_in_raft(bug: Bug, build_dir: Path, folder: Path) -> str:
    """Let the simulator look for a bug of common/raft. Returns the seed or transcript, if any."""
    sim = folder / "sim"
    build(bug, sorted((build_dir / "tests/sim").glob("*.o")), sim)
    seeds = ("--failures", "1", "--replay-percent", "0", "--seeds", "10000")
    status, text = run(folder, sim, *seeds)
    if status == 0:
        status, text = run(folder, sim, "--scripts", "tests/sim/scripts")
    found = re.search(r"^VIOLATION (seed .*)|^FAILED tests/sim/scripts/(.*)", text, re.M)
    if found:
        return found[1] or found[2]
    return "a crash" if status < 0 or status > 128 else ""


def find_in_logd(bug: Bug, build_dir: Path, folder: Path) -> str:
    """Run the fault tests. Returns the rule of the bug if their checker names it."""
    build(bug, [build_dir / "logd/logd.o", build_dir / "lib/logd.a"], folder / "bin/logd")
    for program in "frontd", "routerd", "raftd", "adminctl":
        (folder / "bin" / program).symlink_to((build_dir / "bin" / program).resolve())
    (folder / "tests/system").mkdir(parents=True)
    tests = shutil.copy(build_dir / "tests/system/system", folder / "tests/system")
    for seed in STORM_SEEDS:
        text = run(folder, "env", f"SEED={seed}", tests, "in_a_storm")[1]
        if f"{bug.rule}: " in text:
            return bug.rule
    print(*re.findall(r"^.*:[FE]:.*", text, re.M), sep="\n")
    return ""


def find_in_system(bug: Bug, build_dir: Path, folder: Path, names: str) -> str:
    """Run system tests with the program that the bug is in. Returns the first that fails, if any."""
    # The only shared code with such bugs is what the gateways use.
    program = bug.changes[0].file.split("/")[0].replace("common", "frontd")
    libraries = [build_dir / "lib" / f"{name}.a" for name in (program, "client")]
    tests = folder / "tests/system/system"
    if program == "client":  # the library is in the tests themselves
        sources = [*Path("tests/system").glob("*/*.c"), *Path("tests/lib").glob("*.c")]
        objects = [build_dir / source.with_suffix(".o") for source in sources]
        build(bug, [*filter(Path.exists, objects), *libraries], tests)
        (folder / "bin").mkdir()
    elif program == "copier":
        source = Path(bug.changes[0].file).parent.name.replace("copier", "railgun")
        program = f"railgun-copier-{source}".removesuffix("-railgun")
        libraries += map(Path, {"kafka": ["-lrdkafka"], "nats": ["-lnats"]}.get(source, []))
        build(bug, [*build_dir.glob(f"copier/{source}/*.o"), *libraries], folder / "bin" / program)
    else:
        build(bug, [build_dir / program / f"{program}.o", *libraries], folder / "bin" / program)
        tests.parent.mkdir(parents=True)
        shutil.copy(build_dir / "tests/system/system", tests)
    for other in (build_dir / "bin").iterdir():
        if other.name != program:
            shutil.copy(other, folder / "bin")  # no link: adminctl starts the daemons beside it
    if bug.rule.startswith("gateways/"):
        script = f"tests/{bug.rule.split()[0]}_test.py"
        output = run(folder, "/usr/bin/python3", "-B", script, folder, names)[1]
        return " ".join(re.findall(r"^FAILED (\w+)", output, re.M)[:1])
    failed = re.search(r":[FE]:(\w+)", run(folder, tests, names)[1])
    return failed[1] if failed else ""


def find_in_tables(bug: Bug, build_dir: Path, folder: Path) -> str:
    """Run the short storm of tables. Returns what its checks of keys and leases say, if any."""
    build(bug, [build_dir / "logd/logd.o", build_dir / "lib/logd.a"], folder / "bin/logd")
    for other in (build_dir / "bin").iterdir():
        if other.name != "logd":
            shutil.copy(other, folder / "bin")
    storm = "tests/gateways/table_storm.py"
    python = (f"PYTHONPATH={build_dir}/sdk/python", "/usr/bin/python3", "-B")
    for seed in STORM_SEEDS:
        text = run(folder, "env", f"SEED={seed}", *python, storm, folder)[1]
        if found := re.search(r"Error: (not linearizable: .*|a lease of .* has ended)", text):
            return found[1]
    return ""


def find_in_history(bug: Bug, build_dir: Path, folder: Path) -> str:
    """Run the unit tests that stand behind the bug's name. Returns the first that fails, if any."""
    program, names = bug.rule.split()
    if program == "system" or program.startswith("gateways/"):
        return find_in_system(bug, build_dir, folder, names)
    sources = [*Path("tests/unit", program).glob("*.c"), *Path("tests/lib").glob("*.c")]
    objects = filter(Path.exists, (build_dir / source.with_suffix(".o") for source in sources))
    daemon = (build_dir / "lib").glob(f"{program.split('/')[0]}.a")  # none for common
    build(bug, [*objects, *daemon], folder / "tests")
    failed = re.search(r":[FE]:(\w+)", run(folder, folder / "tests", names)[1])
    return failed[1] if failed else ""


FIND = {path.stem: find_in_history for path in HERE.glob("*.txt")}
FIND |= {"raft": find_in_raft, "logd": find_in_logd, "table_storm": find_in_tables}


def main(lists: list[str], build_dir: Path, count: int) -> int:
    """Plant the chosen bugs and print what finds them. Return 1 if one is not found."""
    chosen = [(which, bug) for which in lists for bug in bugs(which)]
    if os.environ.get("BUG"):
        chosen = [(which, bug) for which, bug in chosen if bug.number == int(os.environ["BUG"])]
    elif count > 0:
        commit = subprocess.run(["git", "rev-parse", "HEAD"], stdout=subprocess.PIPE, check=False)
        chosen = random.Random(commit.stdout).sample(chosen, min(count, len(chosen)))
    missed = 0
    for which, bug in chosen:
        start = time.monotonic()
        folder = build_dir / "planted" / which / str(bug.number)
        shutil.rmtree(folder, ignore_errors=True)
        by = FIND[which](bug, build_dir, folder)
        missed += not by
        seconds = time.monotonic() - start
        print(f"{which} {bug.number} {bug.name:24} {seconds:4.0f} s  {by or 'NOT FOUND'}", flush=True)
    print(f"{len(chosen) - missed} passed, {missed} failed")
    return int(missed > 0)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        sys.exit(main(sys.argv[1].split(), Path(sys.argv[2]), int(sys.argv[3])))
    for known in [bug for which in FIND for bug in bugs(which)]:
        plant(known)
