"""chains: errors return early, instead of being passed along with the conditional operator.

A chain link is a statement such as `result = result == 0 ? step() : result`. A function may have
two links, and the total may only fall: lower TOTAL_MAX when you remove links.
Usage: chains.py [FILE...]. Without files, it checks the C sources of the product.
"""

import re
import subprocess
import sys
from pathlib import Path

TOTAL_MAX = 443
FUNCTION_MAX = 2
BODY = re.compile(r"^\{$.*?^\}$", re.M | re.S)
LINK = re.compile(
    r"\b(\w+) =\s+(?:\1 (?:==|>=) (?:0|NULL)\b[^;?]*\?[^;]*:\s+\1;"
    r"|\1 (?:!=|<) (?:0|NULL)\b[^;?]*\?\s+\1\s+:)"
)


def main(names: list[str]) -> int:
    """Print each function with too many links. Return 1 if anything is wrong."""
    listing = ["git", "ls-files", "*.c", ":!tests", ":!bench"]
    problems, total = [], 0
    for name in names or subprocess.check_output(listing, text=True).split():
        source = Path(name).read_text() if Path(name).exists() else ""
        for body in BODY.finditer(source):
            links = len(LINK.findall(body[0]))
            total += links
            if links > FUNCTION_MAX:
                line = source.count("\n", 0, body.start())
                problems.append(f"{name}:{line}: passes an error along {links} times: return early")
    if total > TOTAL_MAX:
        problems.append(f"errors are passed along {total} times, above {TOTAL_MAX}: return early")
    for problem in problems:
        print(problem)
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
