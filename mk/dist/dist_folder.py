"""dist_folder: makes the folder that runs anywhere: programs, libraries, zones, licences, manual.

Usage: dist_folder.py FOLDER PROGRAMS_BUILD LIBRARY_BUILD SYSROOT LIBRDKAFKA PAGE...
"""

import os
import re
import shutil
import sys
from pathlib import Path
from urllib.parse import quote

from dist_libraries import Package, Sysroot, check_symbols, portable_content

HERE = Path(__file__).parent
LOADERS = {"x86_64": "/lib64/ld-linux-x86-64.so.2", "aarch64": "/lib/ld-linux-aarch64.so.1"}
STARTED_BY_USERS = "adminctl frontd routerd logd raftd tierd pushd".split()
COPIERS = "railgun-copier railgun-copier-kafka railgun-copier-nats".split()
LINKED_IN = "libcrypt1", "libxxhash0"
PREFACE = """\
The libraries in {name}

Railgun is under the Apache License 2.0. The notices and licences of these libraries are in
share/licences. System updates do not reach them: `make dist` takes the newest ones.

Whoever distributes these programs must offer the source of Berkeley DB and of Railgun, and of the
libraries under the LGPL or MPL. You may replace each library in lib/railgun. libcrypt and xxHash
are linked in: to replace them, build Railgun from its source. librdkafka is its makers' build,
with its own OpenSSL, curl, zlib and zstd. libzmq is changed in one place: it asks for version
3.4.11 of a function of libstdc++, instead of 3.4.30.

"""


def put(file: Path, content: bytes, mode: int = 0o644) -> None:
    """Write a file, and make its folder."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
    file.chmod(mode)


def add_programs(folder: Path, programs_build: Path, library_build: Path) -> None:
    """Add the programs, the scripts that start them, and the library for C."""
    machine = folder.name.rpartition("-")[2]
    script = (HERE / "launch.sh").read_text()
    script = script.replace("@machine@", machine).replace("@loader@", LOADERS[machine])
    for name in STARTED_BY_USERS + COPIERS:
        put(folder / "libexec" / name, (programs_build / "portable" / name).read_bytes(), 0o755)
    for name in STARTED_BY_USERS:
        put(folder / "bin" / name, script.replace("@name@", name).encode(), 0o755)
    library = folder / "lib/librailgun.so.0"
    put(library, (library_build / "portable" / library.name).read_bytes())
    (folder / "lib/librailgun.so").symlink_to(library.name)
    put(folder / "include/railgun.h", Path("client/railgun.h").read_bytes())


def add_libraries(folder: Path, sysroot: Sysroot, rdkafka: Path) -> set[Package]:
    """Add all that the programs need. Return the packages that it comes from."""
    libraries = folder / "lib/railgun"
    put(libraries / rdkafka.name, rdkafka.read_bytes())
    put(libraries / "ossl-modules/legacy.so", sysroot.libraries["legacy.so"][0].read_bytes())
    packages = {sysroot.packages[name] for name in LINKED_IN}
    for name in sysroot.needed_by([rdkafka, *folder.glob("libexec/*")], rdkafka.name):
        file, package = sysroot.libraries[name]
        put(libraries / name, portable_content(file))
        packages.add(package)
    return packages


def add_zones(folder: Path, sysroot: Sysroot) -> Package:
    """Add the time zones, for systems that have none. Return the package that they come from."""
    source = sysroot.folder / "usr/share/zoneinfo"
    index = (source / "tzdata.zi").read_text()
    for name in "tzdata.zi", *re.findall(r"^(?:Z|L \S+) (\S+)", index, re.M):
        put(folder / "share/zoneinfo" / name, (source / name).read_bytes())
    return sysroot.packages["tzdata"]


def add_licences(folder: Path, sysroot: Sysroot, packages: set[Package], rdkafka: Path) -> None:
    """Add the list of the libraries, and their licences."""
    names = dict(re.findall(r"^([^#\s]+) +(.*)", (HERE / "licences.txt").read_text(), re.M))
    if unknown := {package.source for package in packages} - names.keys():
        sys.exit(f"{HERE / 'licences.txt'} lacks {' '.join(sorted(unknown))}")
    texts = folder / "share/licences"
    rows = [("library", "version", "licence", "source")]
    for package in sorted(packages):
        notice = sysroot.copyright_of(package.name)
        put(texts / package.source, notice)
        for text in (sysroot.folder / "usr/share/common-licenses").iterdir():
            if f"common-licenses/{text.name}".encode() in notice:
                put(texts / "common-licenses" / text.name, text.read_bytes())
        source = f"https://snapshot.debian.org/package/{package.source}/{quote(package.source_version)}/"
        rows.append((package.name, package.version, names[package.source], source))
    version = re.findall(r"^version=(.*)", Path("mk/librdkafka.sh").read_text(), re.M)[0]
    source = f"https://github.com/confluentinc/librdkafka/tree/v{version}"
    rows.append(("librdkafka", version, names["librdkafka"], source))
    put(texts / "librdkafka", rdkafka.with_name("librdkafka.license").read_bytes())
    table = "".join("{:20} {:28} {:36} {}\n".format(*row) for row in rows)
    put(folder / "LIBRARIES.txt", (PREFACE.format(name=folder.name) + table).encode())
    put(folder / "LICENSE", Path("LICENSE").read_bytes())


def main(folder: Path, programs_build: Path, library_build: Path, root: Path, rdkafka: Path,
         *pages: Path) -> None:
    """Make the folder anew."""
    os.umask(0o022)
    shutil.rmtree(folder, ignore_errors=True)
    sysroot = Sysroot(root)
    add_programs(folder, programs_build, library_build)
    packages = add_libraries(folder, sysroot, rdkafka) | {add_zones(folder, sysroot)}
    add_licences(folder, sysroot, packages, rdkafka)
    for page in pages:
        put(folder / "share/doc/railgun" / page, page.read_bytes())
    for file in [*folder.glob("libexec/*"), *folder.glob("lib/**/*.so*")]:
        check_symbols(file)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
