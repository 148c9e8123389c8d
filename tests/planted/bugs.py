"""bugs: reads the lists of known bugs, the files *.txt here, and applies a bug to source text.

A bug begins with "NUMBER NAME RULE: what goes wrong". The rule says what must find it (planted.py).
Below are its changes: a file, the text to find ("- "), which the file must have exactly once, and
the text that replaces it ("+ "). The text to find may have other line breaks than the file. Lines
with "#" are comments.
"""

import re
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent
LISTS = sorted(path.stem for path in HERE.glob("*.txt"))


class CannotPlantError(Exception):
    """A bug no longer fits the code."""


class Change(NamedTuple):
    """What to change in a file: the lines to find, and those that replace them."""

    file: str
    old: list[str]
    new: list[str]


class Bug(NamedTuple):
    """A bug of the list."""

    list_name: str
    number: int
    name: str
    rule: list[str]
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
        found.append(Bug(which, int(number), name, rule, changes))
    return found


def plant(bug: Bug) -> dict[str, str]:
    """Return the changed files."""
    files: dict[str, str] = {}
    for file, old, new in bug.changes:
        text = files.get(file) or (Path(file).read_text() if Path(file).exists() else "")
        words = " ".join(old).split()
        before, *after = re.split(r"\s+".join(map(re.escape, words)), text)
        if len(after) != 1:
            raise CannotPlantError(
                f"{file} must have this text once, but has it {len(after)} times:\n"
                f"    {' '.join(words)}\n"
                f"Adapt the bug {bug.name} in tests/planted to the new code."
            )
        files[file] = before + "\n".join(new) + after[0]
    return files
