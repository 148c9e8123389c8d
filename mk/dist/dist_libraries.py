"""dist_libraries: which libraries the programs need, where they come from, and what they ask of a
system. As a program, it checks that the given files need no more than the oldest supported system.
"""

import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

FROM_SYSTEM = re.compile(r"(lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+)|ld-linux.*)\.so")
# The symbol versions of RHEL 9.
NEWEST = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (7, 0, 0)}


@dataclass(frozen=True, order=True)
class Package:
    """A package of Debian."""

    name: str
    version: str
    source: str
    source_version: str


def readelf(option: str, file: Path) -> str:
    """Return a part of a program or library, for any processor."""
    return subprocess.check_output(["env", "LC_ALL=C", "readelf", "-W", option, file], text=True)


def check_symbols(file: Path) -> None:
    """End the program if a file needs a newer system than the oldest supported one."""
    for family, number in re.findall(r"Name: ([A-Z]+)_(\S+) +Flags", readelf("-V", file)):
        version = tuple(int(part) if part.isdigit() else 99 for part in number.split("."))
        if version > NEWEST.get(family, version):
            symbols = re.findall(rf"(\w+)@{family}_{number}\b", readelf("--dyn-syms", file))
            sys.exit(f"{file} needs {family}_{number}, which RHEL 9 lacks: {' '.join(symbols)}")


def version_hash(name: bytes) -> bytes:
    """Return the hash that ELF keeps beside the name of a version."""
    value = 0
    for byte in name:
        value = (value << 4) + byte
        value = (value ^ (value >> 24 & 0xF0)) & 0x0FFFFFFF
    return value.to_bytes(4, "little")


def portable_content(library: Path) -> bytes:
    """Return a library. libzmq is changed to ask for the older condition_variable::wait, which all
    systems have. It differs only if a thread is cancelled while it waits, and none is."""
    content, new, old = library.read_bytes(), b"GLIBCXX_3.4.30", b"GLIBCXX_3.4.11"
    symbols = re.findall(rf"(\w+)@{new.decode()}", readelf("--dyn-syms", library))
    if symbols != ["_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"]:
        return content
    assert content.count(new) == content.count(version_hash(new)) == 1
    return content.replace(new, old).replace(version_hash(new), version_hash(old))


class Sysroot:
    """The folder that sysroot.sh has made."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.libraries: dict[str, tuple[Path, Package]] = {}
        self.packages: dict[str, Package] = {}
        for listing in sorted((folder / "packages").iterdir()):
            versions, *files = listing.read_text().splitlines()
            package = self.packages[listing.name] = Package(listing.name, *versions.split())
            self.libraries |= {Path(f).name: (folder / f, package) for f in files if ".so" in f}

    def needed_by(self, files: list[Path], given: str) -> set[str]:
        """Return the libraries that the files need, also through others, except the `given` one."""
        needed: set[str] = set()
        waiting = list(files)
        while waiting:
            for name in re.findall(r"\(NEEDED\).*\[(.*)\]", readelf("-d", waiting.pop())):
                if name != given and name not in needed and not FROM_SYSTEM.match(name):
                    needed.add(name)
                    waiting.append(self.libraries[name][0])
        return needed

    def copyright_of(self, package: str) -> bytes:
        """Return the notices and licences of a package."""
        return (self.folder / "usr/share/doc" / package / "copyright").read_bytes()


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        check_symbols(Path(argument))
