"""Check who may include and call whom, and that headers and calls form no circles.

floors.txt is the table; floors_open.txt lists what still breaks it and must become less.
Calls are read from the objects, so they are checked only if OBJECT_DIR is given.
Usage: floors.py [ROOT [OBJECT_DIR]]
"""

import re
import subprocess
import sys
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

HERE = Path(__file__).parent
INCLUDE = re.compile(r'^ *# *include *"([^"]+)"', re.M)
KEYWORDS = ("modules", "apart", "acyclic")
Call = tuple[Path, str, list[Path]]  # a file, a name that it uses, and the files that define that


def rows(path: Path) -> list[list[str]]:
    """Return the words of each line that is not a comment."""
    return [line.split() for line in path.read_text().splitlines() if line and line[0] != "#"]


class Layers:
    """The table: what folders may include, and the modules of programs, lowest layer first."""

    def __init__(self, table: list[list[str]]) -> None:
        self.modules = {row[1]: row[2:] for row in table if row[0] == "modules"}
        self.folders = {row[0]: row[1:] for row in table if row[0] not in KEYWORDS}
        self.apart = [folder for row in table if row[0] == "apart" for folder in row[1:]]
        self.acyclic = [folder for row in table if row[0] == "acyclic" for folder in row[1:]]

    def split(self, folder: str) -> tuple[str, str]:
        """Split a folder into its name in the table and the name of its module, or ""."""
        program, _, module = folder.partition("/")
        return (program, module) if program in self.modules else (folder, "")

    def allow(self, file: Path, used: Path) -> bool:
        """Return whether this file may include this header, or call into this source file."""
        program, module = self.split(str(file.parent))
        other, lower = self.split(str(used.parent))
        if program != other:
            return other in self.folders[program]
        if sum(file.is_relative_to(f) != used.is_relative_to(f) for f in self.apart) == 2:
            return False
        if module == lower or used.name == "railgun.h":
            return True
        order = ["", *self.modules[program]]
        is_below = module == "" or 0 < order.index(lower) < order.index(module)
        return is_below and used.name != "private.h"


def includes(root: Path, file: Path) -> list[Path]:
    """Return our headers that a file includes."""
    names = INCLUDE.findall((root / file).read_text())
    names = ["client/railgun.h" if name == "railgun.h" else name for name in names]
    return [Path(name) if "/" in name else file.parent / name for name in names]


def calls_of(sources: list[Path], objects: Path) -> list[Call]:
    """Return each use of a function or variable that another source file defines."""
    source_of = {f"{objects / source.with_suffix('.o')}:": source for source in sources}
    command = ["nm", "-gAP", *(name[:-1] for name in source_of)]
    table = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    symbols = [line.split()[:3] for line in table.splitlines()]
    homes: dict[str, list[Path]] = {}  # two programs may use the same name
    for file, name, kind in symbols:
        if kind != "U":
            homes.setdefault(name, []).append(source_of[file])
    calls = []
    for file, name, kind in symbols:
        source = source_of[file]
        tops = (source.parts[0], "common")
        linked = [home for home in homes.get(name, []) if home.parts[0] in tops]
        if kind == "U" and linked:
            calls.append((source, name, linked))
    return calls


def has_circle(graph: dict[Path, list[Path]], what: str) -> bool:
    """Print one circle of the graph, and return whether there is one."""
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        print(f"{what} each other in a circle:", *reversed(error.args[1]))
        return True
    return False


def main(root: Path, objects: Path | None) -> int:
    """Print what is wrong. Return 1 if anything is."""
    layers = Layers(rows(HERE / "floors.txt"))
    known_list = root / "tests/lint/floors_open.txt"
    known_rows = rows(known_list) if known_list.exists() else []
    known = {(row[0], name) for row in known_rows for name in row[1:] if objects or "/" in name}
    folders = [*layers.folders, *(f"{p}/{r}" for p, order in layers.modules.items() for r in order)]
    files = sorted(p.relative_to(root) for name in folders for p in (root / name).glob("*.[ch]"))
    graph = {file: includes(root, file) for file in files}
    above = {(str(f), str(used)) for f in files for used in graph[f] if not layers.allow(f, used)}
    called: dict[Path, list[Path]] = {}
    if objects:
        sources = [file for file in files if file.suffix == ".c" and file.parts[0] != "examples"]
        for source, name, homes in calls_of(sources, objects):
            if not any(layers.allow(source, home) for home in homes):
                above.add((str(source), name))
            if any(source.is_relative_to(folder) for folder in layers.acyclic):
                called.setdefault(source, []).extend(homes)
    for file, name in sorted(above - known):
        verb = "includes" if "/" in name else "calls"
        print(f"{file}: {verb} {name}: it may not use that folder (tests/lint/floors.txt)")
    for file, name in sorted(known - above):
        print(f"{file}: does not use {name} any more: remove it from {known_list}")
    circles = [has_circle(graph, "headers include"), has_circle(called, "files call")]
    return int(any(circles) or above != known)


if __name__ == "__main__":
    paths = [Path(argument) for argument in sys.argv[1:]]
    sys.exit(main(paths[0] if paths else Path("."), paths[1] if len(paths) > 1 else None))
