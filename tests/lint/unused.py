"""Find functions that nothing uses. A test counts as a use. The compiler finds the static ones.

Usage: unused.py FILE...   (all sources and headers)
"""

import re
import sys
from pathlib import Path

NOT_CODE = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'', re.S)
# Declarations and definitions begin in the first column; uses are indented, or are in macros.
DECLARED = re.compile(r"^(?!TEST|#)(?:[A-Za-z_][\w *]*?[ *])?([a-z_]\w*)\((?=[^;{]*([;{]))", re.M)
FIXTURE = re.compile(r"^TEST_WITH\((\w+),", re.M)
# The C library, the sanitizers and libFuzzer call these by name.
CALLED_BY_NAME = re.compile(r"main|__\w+")


def main(files: list[Path]) -> int:
    """Print the unused functions. Return 1 if there is one."""
    defined: dict[str, Path] = {}
    used: set[str] = set()
    for file in files:
        code = NOT_CODE.sub("", file.read_text())
        defined |= {name: file for name, end in DECLARED.findall(code) if end == "{"}
        used.update(re.findall(r"\w+", DECLARED.sub("(", code)))
        used.update(f"{kind}_{part}" for kind in FIXTURE.findall(code) for part in ("begin", "end"))
    unused = [name for name in defined if name not in used and not CALLED_BY_NAME.fullmatch(name)]
    for name in unused:
        print(f"{defined[name]}: '{name}' is never used")
    return int(bool(unused))


if __name__ == "__main__":
    sys.exit(main([Path(argument) for argument in sys.argv[1:]]))
