"""Builds the package with librailgun in it. It is the PEP 517 backend for pip, and needs nothing
from PyPI. The Makefile runs it as a program, with the archives that it has built already."""
import argparse
import base64
import hashlib
import io
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import tomllib
import zipfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

PROJECT = Path(__file__).resolve().parent.parent
ROOT = PROJECT.parent.parent
LIBRARY = ("client", "common/tls", "common/wire", "common/base")  # in link order
NATIVE = "sdk/python/native"
COMPILER = shlex.split(os.environ.get("CC", "cc"))
FLAGS = ["-std=c2x", "-D_GNU_SOURCE", "-O2", "-fPIC", "-fstack-protector-strong",
         "-I", str(ROOT), "-isystem", sysconfig.get_path("include"),
         *shlex.split(os.environ.get("CFLAGS", ""))]
# What a build needs, and the packages that have it: in Debian and Ubuntu, and in Fedora.
PROGRAMS = {COMPILER[0]: ("gcc libc6-dev", "gcc"), "awk": ("mawk", "gawk"),
            "protoc-c": ("protobuf-c-compiler", "protobuf-c-compiler")}
HEADERS = {"Python.h": ("python3-dev", "python3-devel"),
           "openssl/ssl.h": ("libssl-dev", "openssl-devel"),
           "protobuf-c/protobuf-c.h": ("libprotobuf-c-dev", "protobuf-c-devel")}


def run(*words: str | Path) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"railgun: {words[0]} has failed:\n{done.stderr}")
    sys.stderr.write(done.stderr)
    return done.stdout


def has_header(name: str) -> bool:
    if not shutil.which(COMPILER[0]):
        return any(Path(folder, name).exists()
                   for folder in ("/usr/include", sysconfig.get_path("include")))
    return subprocess.run([*COMPILER, *FLAGS, "-E", "-"], input=f"#include <{name}>".encode(),
                          capture_output=True, check=False).returncode == 0


def check_tools() -> None:
    if sys.platform != "linux":
        sys.exit("railgun: this library needs Linux. Elsewhere, use Railgun's HTTP interface.")
    missing = {name: packages for name, packages in PROGRAMS.items() if not shutil.which(name)}
    missing |= {name: packages for name, packages in HEADERS.items() if not has_header(name)}
    if missing:
        debian, fedora = (" ".join(names) for names in zip(*missing.values()))
        sys.exit(f"railgun: the build needs {', '.join(missing)}. Install a wheel, or:\n"
                 f"    sudo apt-get install {debian}    # Debian, Ubuntu\n"
                 f"    sudo dnf install {fedora}    # Fedora")


def library_sources(work: Path) -> list[Path]:
    """Generates the code of the protocol, as the Makefile does."""
    run("protoc-c", f"--c_out={work}", f"-I{ROOT}", *sorted(ROOT.glob("common/wire/*.proto")))
    generated = sorted(work.glob("common/wire/*.c"))
    (work / "common/wire/fields.h").write_text(
        run("awk", "-f", ROOT / "common/wire/fields.awk", *generated))
    (work / "common/wire/settings.h").write_text(
        run("awk", "-f", ROOT / "common/wire/settings.awk", ROOT / "common/wire/settings.txt"))
    run("awk", "-f", ROOT / "common/wire/view.awk", *generated)
    generated += sorted(work.glob("common/wire/*.view.c"))
    return generated + sorted(file for folder in LIBRARY for file in (ROOT / folder).rglob("*.c"))


def build_extension(archives: Path | None, flags: Sequence[str], is_static: bool) -> bytes:
    check_tools()
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        sources = sorted((ROOT / NATIVE).glob("*.c")) + ([] if archives else library_sources(work))
        generated = ROOT / "build/gen" if archives else work  # the Makefile has made both
        objects = [work / f"{number}.o" for number in range(len(sources))]
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            list(pool.map(lambda source, target: run(*COMPILER, *flags, *FLAGS, "-I", generated,
                                                     "-c", source, "-o", target), sources, objects))
        if archives:
            objects += [archives / f"{name.replace('/', '_')}.a" for name in LIBRARY]
        (work / "exports").write_text("{ global: PyInit__native; local: *; };")
        # Usually OpenSSL is the system's, so that it gets the system's security updates.
        openssl = ["-l:libssl.a", "-l:libcrypto.a"] if is_static else ["-lssl", "-lcrypto"]
        static = run(*COMPILER, "-print-file-name=libprotobuf-c.a").strip()
        run(*COMPILER, "-shared", "-s", "-o", work / "native.so", *objects,
            f"-Wl,--version-script={work}/exports,-z,relro,-z,now,-z,nodelete,--gc-sections",
            *shlex.split(os.environ.get("LDFLAGS", "")),
            static if os.path.isabs(static) else "-lprotobuf-c", *openssl, "-lpthread", "-lm")
        return (work / "native.so").read_bytes()


def package_files(archives: Path | None, flags: Sequence[str] = (), *,
                  is_static: bool = False) -> dict[str, bytes]:
    files = {f"railgun/{file.name}": file.read_bytes()
             for file in sorted((PROJECT / "railgun").iterdir()) if file.is_file()}
    return files | {"railgun/_native.abi3.so": build_extension(archives, flags, is_static)}


def version() -> str:
    return str(re.findall(r'RG_VERSION "(.*)"', (ROOT / "client/railgun.h").read_text())[0])


def read_project() -> Any:
    return tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


def metadata() -> bytes:
    project = read_project()
    readme = (PROJECT / "README.md").read_bytes()
    return (f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {version()}\n"
            f"Summary: {project['description']}\nLicense: {project['license']['text']}\n"
            f"Requires-Python: {project['requires-python']}\n"
            "Description-Content-Type: text/markdown\n\n").encode() + readme


def stem_of(distribution: str) -> str:
    return f"{distribution.replace('-', '_')}-{version()}"


def pack_wheel(folder: Path, distribution: str, tag: str, files: dict[str, bytes],
               about: dict[str, bytes]) -> Path:
    """`about` has the files of the folder dist-info."""
    info = f"{stem_of(distribution)}.dist-info"
    files = files | {f"{info}/{name}": data for name, data in about.items()} | {
        f"{info}/LICENSE": (ROOT / "LICENSE").read_bytes(),
        f"{info}/WHEEL": ("Wheel-Version: 1.0\nGenerator: railgun_build\n"
                          f"Root-Is-Purelib: false\nTag: {tag}\n").encode()}
    record = ""
    for name, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        record += f"{name},sha256={digest},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{stem_of(distribution)}-{tag}.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)
            is_program = data.startswith((b"\x7fELF", b"#!"))
            entry.external_attr = (0o100755 if is_program else 0o100644) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return path


def write_wheel(folder: Path, archives: Path | None) -> str:
    tag = "cp311-abi3-" + re.sub(r"\W", "_", sysconfig.get_platform())
    about = {"METADATA": metadata()}
    return pack_wheel(folder, read_project()["name"], tag, package_files(archives), about).name


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: object = None) -> str:
    return write_wheel(Path(wheel_directory), None)


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    top = stem_of(read_project()["name"])
    with tarfile.open(Path(sdist_directory, f"{top}.tar.gz"), "w:gz") as sdist:
        for name in ("README.md", "backend", "railgun"):
            sdist.add(PROJECT / name, f"{top}/{(PROJECT / name).relative_to(ROOT)}")
        for name in ("pyproject.toml", "LICENSE", NATIVE, *LIBRARY):
            sdist.add(ROOT / name, f"{top}/{name}")
        entry = tarfile.TarInfo(f"{top}/PKG-INFO")
        entry.size = len(metadata())
        sdist.addfile(entry, io.BytesIO(metadata()))
    return f"{top}.tar.gz"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--archives", type=Path, help="such as build/release/lib")
    result = parser.add_mutually_exclusive_group(required=True)
    result.add_argument("--wheel", type=Path, metavar="DIR", help="write a wheel")
    result.add_argument("--package", type=Path, metavar="DIR", help="write DIR/railgun")
    arguments = parser.parse_args()
    if arguments.wheel:
        print(arguments.wheel / write_wheel(arguments.wheel, arguments.archives))
        return
    files = package_files(arguments.archives)
    shutil.rmtree(arguments.package / "railgun", ignore_errors=True)
    (arguments.package / "railgun").mkdir(parents=True)
    for name, data in files.items():
        (arguments.package / name).write_bytes(data)


if __name__ == "__main__":
    main()
