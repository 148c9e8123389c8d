"""dist_pack: writes the archive, the two wheels and their checksums beside the folder.

Usage: dist_pack.py FOLDER BUILD SYSROOT
"""

import hashlib
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import railgun_build
from dist_libraries import Sysroot, check_symbols

BYTES_MAX = 27_000_000
SERVER = Path("sdk/server")
SERVER_METADATA = """\
Metadata-Version: 2.1
Name: railgun-server
Version: {version}
Summary: A Railgun node for Kafka, NATS, AMQP and its own clients, with fixtures for pytest
License: Apache-2.0; LIBRARIES.txt names the licences of its libraries
Requires-Python: >=3.9
"""
ENTRY_POINTS = b"""\
[console_scripts]
adminctl = railgun_server.__main__:main
railgun-server = railgun_server.__main__:main

[pytest11]
railgun_server = railgun_server.pytest_plugin
"""
NOT_IN_WHEEL = "share/doc/", "include/", "lib/librailgun."


def write_archive(folder: Path) -> Path:
    """Pack the folder with gzip, which a bare system can unpack."""
    archive = Path(f"{folder}.tar.gz")
    options = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner"]
    subprocess.run(["tar", "-czf", archive, *options, "-C", folder.parent, folder.name], check=True)
    return archive


def write_server_wheel(folder: Path, machine: str) -> Path:
    """Pack the folder with the Python package that starts it."""
    package = [file for file in SERVER.glob("railgun_server/*") if file.is_file()]
    files = {str(file.relative_to(SERVER)): file.read_bytes() for file in sorted(package)}
    for file in sorted(folder.rglob("*")):
        name = str(file.relative_to(folder))
        if file.is_file() and not name.startswith(NOT_IN_WHEEL):
            files[f"railgun_server/railgun/{name}"] = file.read_bytes()
    about = {
        "METADATA": SERVER_METADATA.format(version=railgun_build.version()).encode(),
        "entry_points.txt": ENTRY_POINTS,
        "LIBRARIES.txt": (folder / "LIBRARIES.txt").read_bytes(),
    }
    tag = f"py3-none-manylinux_2_34_{machine}"
    return railgun_build.pack_wheel(folder.parent, "railgun-server", tag, files, about)


def write_client_wheel(out: Path, machine: str, build: Path, sysroot: Sysroot) -> Path:
    """Build the client with OpenSSL in it, as manylinux demands."""
    headers = sysroot.folder / "usr/include/python3.11"
    files = railgun_build.package_files(build / "lib", ["-I", str(headers)], is_static=True)
    with tempfile.NamedTemporaryFile(suffix="_native.so", buffering=0) as extension:
        extension.write(files["railgun/_native.abi3.so"])
        check_symbols(Path(extension.name))
    about = {"METADATA": railgun_build.metadata()}
    for name in "libssl3", "libprotobuf-c1", "libxxhash0":
        about[f"licenses/{name}"] = sysroot.copyright_of(name)
    tag = f"cp311-abi3-manylinux_2_34_{machine}"
    return railgun_build.pack_wheel(out, "railgun-client", tag, files, about)


def main(folder: Path, build: Path, root: Path) -> None:
    """Pack everything. The files for another processor stay."""
    out, machine = folder.parent, folder.name.rpartition("-")[2]
    for old in out.glob(f"*{machine}.*"):
        old.unlink()
    shutil.copy(folder / "LIBRARIES.txt", f"{folder}.libraries.txt")
    with ThreadPoolExecutor() as pool:
        jobs = [
            pool.submit(write_archive, folder),
            pool.submit(write_server_wheel, folder, machine),
            pool.submit(write_client_wheel, out, machine, build, Sysroot(root)),
        ]
    files = sorted(file for file in out.glob("railgun*") if file.is_file())
    sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files]
    (out / "SHA256SUMS").write_text("".join(sums))
    for file in (job.result() for job in jobs):
        print(f"{file.stat().st_size / 1e6:4.1f} MB  {file}")
        if file.stat().st_size > BYTES_MAX:
            sys.exit(f"{file.name} is larger than {BYTES_MAX / 1e6:.0f} MB")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
