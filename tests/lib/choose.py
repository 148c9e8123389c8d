#!/usr/bin/env python3
"""choose: find the tests that a word or a change refers to. Reads sources only.

    choose.py targets BUILD_DIR WORD...  what make must build for the tests of these words
    choose.py needs WORD...              what deps.sh must install for them
    choose.py changed                    words for what `git diff HEAD` shows

A word is a folder or file of tests, a room or file of the product, a page of the manual, or a part
of a test's name. "unsanitized" means the tests that check less under a sanitizer.

A room's tests are those in its folder of tests/unit, and its program's unit tests that are named
after the room or one of its files, or that include one of its headers. Any other file of tests can
name its rooms in a comment: /* @rooms logd/stream logd/ship */
"""

import re
import subprocess
import sys
from functools import cache
from pathlib import Path

TEST = re.compile(r"^(?:\w*TEST|TEST_WITHIN|STORY)\(\s*(\w+)|^TEST_WITH\(\s*\w+,\s*(\w+)", re.M)
CHECKS_LESS = re.compile(r"__SANITIZE_ADDRESS__|test_slowness\(\) > 1|mallinfo2|memory_taken|heap_bytes")
UNIT = Path("tests/unit")
SYSTEM = Path("tests/system")
ALL = ["unit", "runner", "sim", "replay", "docs", "system", "tls", "gateways", "sdk"]


@cache
def check_lines() -> dict[str, list[str]]:
    """Return the words of check.txt, each with the rest of its line."""
    text = re.sub(r"#.*", "", Path(__file__).with_name("check.txt").read_text())
    return {words[0]: words[1:] for words in map(str.split, text.splitlines()) if words}


@cache
def costly() -> list[str]:
    """Return the lines of costly.txt."""
    return re.sub(r"#.*", "", Path(__file__).with_name("costly.txt").read_text()).split()


def parts_of(word: str) -> list[str]:
    """Return the words for which "check", "sanitized", "all" or "costly" stands; else nothing."""
    if word == "sanitized":  # with sanitizers, the system tests take long to compile
        checked = {line: files_of(line) for line in check_lines()}
        return [line for line in checked if not any(f.is_relative_to(SYSTEM) for f in checked[line])]
    with_costly = ["unit", "system", "gateways", "sdk"]
    parts = {"check": list(check_lines()), "all": ALL, "costly": with_costly}
    return parts.get(word, [])


def program_of(file: Path) -> Path:
    """Return the program that has the tests of a file, relative to the build folder."""
    return SYSTEM / "system" if file.is_relative_to(SYSTEM) else file.parent / "test"


@cache
def sources() -> list[Path]:
    """Return all files with tests."""
    files = sorted([*UNIT.rglob("*.c"), *SYSTEM.rglob("*.c")])
    return [file for file in files if file.name.endswith("_test.c") or TEST.search(file.read_text())]


@cache
def names_in(file: Path) -> list[str]:
    """Return the names of the tests in a file."""
    return ["".join(name) for name in TEST.findall(file.read_text())]


def checking_less(file: Path) -> list[str]:
    """Return the tests of a file that check less under a sanitizer."""
    tests = filter(None, map(TEST.search, file.read_text().split("\n}\n")))
    return [test[1] or test[2] for test in tests if CHECKS_LESS.search(test.string, test.end())]


def below(word: str) -> list[Path]:
    """Return the test files at or below a path. It may lack tests/ or tests/unit/, and .c."""
    for root in Path(), Path("tests"), UNIT:
        paths = [str(root / name) for name in (word, f"{word}.c", f"{word}_test.c")]
        found = [file for file in sources() if f"{file}/".startswith(tuple(f"{p}/" for p in paths))]
        if found:
            return found
    return []


def named(name: str, folder: Path) -> list[Path]:
    """Return the test files below a folder whose names begin with the word `name`."""
    return [file for file in below(str(folder)) if file.name.startswith(f"{name}_")]


@cache
def rooms_of(file: Path) -> set[Path]:
    """Return the rooms of the product that a file tests."""
    text = file.read_text()
    rooms = {Path(room) for line in re.findall(r"@rooms ([^*]+)", text) for room in line.split()}
    if not file.is_relative_to(UNIT):
        return rooms
    folder = file.parent.relative_to(UNIT)
    if len(folder.parts) > 1 and folder.is_dir():
        return rooms | {folder}
    program = folder.parts[0]
    rooms |= set(map(Path, re.findall(rf'#include "({program}/[\w/]+)/', text)))
    for source in Path(program).glob("*/**/*.c"):
        if file.name.startswith((f"{source.stem}_", f"{source.parent.name}_")):
            rooms.add(source.parent)
    return rooms


def of_room(room: Path) -> list[Path]:
    """Return the tests of a room of the product; for want of any, those of its program."""
    program = UNIT / room.parts[0]
    found = [file for file in sources() if room in rooms_of(file)]
    return found or below(str(program))


def nearest(path: Path) -> list[Path]:
    """Return the tests nearest to a room, or to a file that has no tests in it."""
    if path.is_relative_to(UNIT) or path.is_relative_to(SYSTEM):
        folder = path.parent.parent if path.parent.name == "lib" else path.parent
        return [file for file in sources() if file.parent == folder] or below(str(folder))
    if path.parts[:2] == ("tests", "sim"):
        return below(str(UNIT / "sim"))
    program = path.parts[0]
    if not (UNIT / program).is_dir():
        return []
    if path.is_dir():
        return of_room(path)
    if program == "common":  # its rooms have many tests, and long ones
        by_name = named(path.stem, UNIT / path.parent)
        return by_name or named(path.stem.split("_")[0], UNIT / path.parent) or of_room(path.parent)
    found = [] if path.stem == program else named(path.stem, UNIT / program)
    if program == "adminctl":  # commands are tested with real daemons
        found += named(path.stem.removeprefix("cmd_"), SYSTEM)
    return found + of_room(path.parent)


def pages(word: str) -> list[str]:
    """Return the pages at or below a path whose commands are run. The README counts as docs."""
    found = [Path("README.md"), *Path("docs/use").glob("*.md"), *Path("docs/operate").glob("*.md")]
    found += [Path(f"docs/reference/{name}.md") for name in ("adminctl", "fields", "limits")]
    details = Path("docs/reference").glob("*-details.md")
    found += [page for page in details if "adminctl " in page.read_text()]
    return sorted(str(page) for page in found if word == "docs" or page.is_relative_to(word))


def choose(word: str) -> dict[Path, str]:
    """Return the files that a word refers to, each with a pattern for its tests' names."""
    if word == "unsanitized":
        return {file: "|".join(names) for file in sources() if (names := checking_less(file))}
    path = Path(word)
    is_source = "/" in word and not word.startswith("tests/") and path.exists()
    files = [] if is_source else below(word)
    files = files or (nearest(path) if path.parts and path.exists() else [])
    found = {file: "" for file in files} or {
        file: word for file in sources() if any(word in name for name in names_in(file))
    }
    if not found:
        sys.exit(f"no folder, file or test matches '{word}'")
    return found


def suite(word: str) -> str:
    """Return "sim", "sdk" or "gateways" for their words, such as sdk/python. Else nothing."""
    first = word.split("/")[0]
    return first if first in ("sim", "sdk", "gateways") else ""


def targets(build: str, word: str) -> set[str]:
    """Return the targets of make that the tests of a word need."""
    if parts := parts_of(word):
        return {target for part in parts for target in targets(build, part)}
    if word in ("replay", "runner") or suite(word) == "sim":
        return {f"{word.split('/')[0]}-bins"}
    if suite(word) == "sdk":
        return {"all", "sdk-bins"}
    if pages(word) or suite(word):
        return {"all"}
    programs = set(map(program_of, choose("system" if word == "tls" else word)))
    needs_daemons = any(program.is_relative_to(SYSTEM) for program in programs)
    return {f"{build}/{program}" for program in programs} | ({"all"} if needs_daemons else set())


def files_of(word: str) -> set[Path]:
    """Return the files in C that a word refers to; none for the other kinds of tests."""
    is_other = word in ("replay", "runner", "tls") or parts_of(word) or suite(word) or pages(word)
    return set() if is_other else set(choose(word))


def is_in_check(word: str) -> bool:
    """Does `make check` run all tests of a word? Then they need no other packages."""
    checked = {file for line in check_lines() for file in files_of(line)}
    return word in ("check", *check_lines()) or set() < files_of(word) <= checked


def changed() -> list[str]:
    """Return the changed files that have tests. Name the other ones."""
    command = "git diff --name-only --diff-filter=d HEAD; git ls-files -o --exclude-standard"
    words = []
    for file in subprocess.getoutput(command).splitlines():
        if file.startswith("tests/fuzz/"):
            words.append("replay")
        elif file.startswith("tests/lib/"):
            words.append("runner")
        elif file.startswith("sdk/"):
            words.append("/".join(Path(file).parts[:2]))
        elif file.startswith("tests/gateways/") and file.endswith("_test.py"):
            words.append(file.removeprefix("tests/").removesuffix("_test.py"))
        elif file.startswith(("tests/sdk/", "tests/gateways/")):
            words.append(Path(file).parts[1])
        elif pages(file) or below(file) or nearest(Path(file)):
            words.append(file)
        else:
            print(f"no quick test for {file}", file=sys.stderr)
    return sorted(set(words))


if __name__ == "__main__":
    if sys.argv[1:] == ["changed"]:
        print(*changed())
    elif sys.argv[1:2] == ["needs"]:
        print("check" if all(map(is_in_check, sys.argv[2:])) else "check-all")
    elif sys.argv[1:2] == ["targets"] and len(sys.argv) > 3:
        print(*sorted({target for word in sys.argv[3:] for target in targets(sys.argv[2], word)}))
    else:
        sys.exit(__doc__)
