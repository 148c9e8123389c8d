"""programs: makes a copy of a build folder whose programs have one bug.

The Makefile sets PLANT_CC, PLANT_LINK and PLANT_LIBRARIES.
"""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

from bugs import Bug, CannotPlantError, plant

SYSTEM = "tests/system/system"
SIM = "tests/sim/sim"
COPIER_LIBRARIES = {"kafka": ["-lrdkafka"], "nats": ["-lnats"]}


def copy_build(build: Path, folder: Path) -> None:
    """Fill a folder with the programs of a build."""
    shutil.rmtree(folder, ignore_errors=True)
    for pattern in "bin/*", "tests/*.so", "tests/unit/**/test", SYSTEM, SIM:
        for file in build.glob(pattern):
            copy = folder / file.relative_to(build)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.hardlink_to(file)  # programs look for each other beside their real path
    for name in "lib", "sdk", "examples":
        (folder / name).symlink_to((build / name).resolve())


def call_compiler(variable: str, *words: str | Path) -> None:
    """Compile or link with the command in an environment variable."""
    command = [*shlex.split(os.environ[variable]), *words]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CannotPlantError(done.stderr)


def parts_of(build: Path, program: str) -> list[str | Path]:
    """Return what a program is linked from, without the libraries that all have."""

    def objects(*folders: str) -> list[str | Path]:
        return [build / c.with_suffix(".o") for f in folders for c in sorted(Path().glob(f"{f}/*.c"))]

    path = Path(program)
    if program == SIM:
        return [*objects("tests/sim"), build / "examples/raft/check.o"]
    if program == SYSTEM:
        return objects("tests/system/*", "tests/lib")
    if path.is_relative_to("tests/unit"):
        return [*objects(str(path.parent), "tests/lib"), *build.glob(f"lib/{path.parts[2]}.a")]
    if path.name.startswith("railgun-copier"):
        source = path.name.removeprefix("railgun-copier").removeprefix("-") or "railgun"
        libraries = COPIER_LIBRARIES.get(source, [])
        return [*objects(f"copier/{source}"), build / "lib/copier.a", *libraries]
    return [build / path.name / f"{path.name}.o", build / f"lib/{path.name}.a"]


def programs_with(build: Path, file: str) -> list[str]:
    """Return the programs of a system test that contain a source file."""
    top, room, *below = file.split("/")
    if top == "client":
        return [SYSTEM]
    pattern = "*" if top == "common" else top
    if top == "copier":
        pattern = f"railgun-copier-{room}".removesuffix("-railgun") if below else "railgun-copier*"
    return [f"bin/{program.name}" for program in build.glob(f"bin/{pattern}")]


def build_with(bug: Bug, build: Path, folder: Path, only: str | None) -> None:
    """Copy a build, with the bug in one program, or else in all that have its files."""
    copy_build(build, folder)
    changed: dict[str, list[Path]] = {}
    for file, text in plant(bug).items():
        copy = folder / file.replace("/", "_")  # two files can have the same name
        copy.write_text(text)
        compiled = copy.with_suffix(".o")
        call_compiler("PLANT_CC", "-w", "-g1", "-c", copy, "-o", compiled)
        for program in [only] if only else programs_with(build, file):
            changed.setdefault(program, []).append(compiled)
    for program, first in changed.items():  # the linker takes the first definition
        (folder / program).unlink()
        parts = [*first, *parts_of(build, program), *os.environ["PLANT_LIBRARIES"].split()]
        call_compiler("PLANT_LINK", "-o", folder / program, *parts)
