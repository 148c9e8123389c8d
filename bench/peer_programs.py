"""Finds the newest packaged servers of the peers. They are unpacked into build/peers, once; remove
that folder to look again. Where that fails, the installed server is used."""
import functools
import glob
import os
import re
import shutil
import subprocess
import sys

FOLDER = os.path.abspath(os.path.join("build", "peers"))
FETCH_SECONDS_MAX = 120


def attempt(command: list[str], folder: str | None = None) -> str | None:
    """Returns the output, or None if the command has failed."""
    try:
        return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True,
                              timeout=FETCH_SECONDS_MAX).stdout
    except (OSError, subprocess.SubprocessError):
        return None


def installed(*names: str) -> str:
    for name in names:
        if path := shutil.which(name) or shutil.which(name, path="/usr/sbin"):
            return path
    sys.exit(f"not installed: {' or '.join(names)}")


def fall_back(*names: str) -> str:
    path = installed(*names)
    print(f"no newer {names[0]} is available here: using {path}", file=sys.stderr)
    return path


def unpack_from_debian_unstable(package: str, folder: str) -> None:
    """Uses the machine's own mirror, and changes nothing outside the folder."""
    mirrors = attempt(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"])
    if not mirrors:
        return
    os.makedirs(os.path.join(folder, "lists", "partial"), exist_ok=True)
    with open(os.path.join(folder, "sid.list"), "w", encoding="utf-8") as sources:
        sources.write("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] "
                      f"{mirrors.split()[0]} sid main\n")
    apt = ["apt-get", "-qq", "-o", f"Dir::Etc::sourcelist={folder}/sid.list",
           "-o", "Dir::Etc::sourceparts=-", "-o", f"Dir::State::lists={folder}/lists",
           "-o", f"Dir::Cache={folder}"]
    if attempt([*apt, "update"]) is not None:
        attempt([*apt, "download", package], folder)
    for archive in glob.glob(os.path.join(folder, "*.deb")):
        attempt(["dpkg-deb", "-x", archive, folder])


def runs(program: str) -> bool:
    return attempt([program, "--version"]) is not None


@functools.cache
def nats_server() -> str:
    folder = os.path.join(FOLDER, "nats")
    program = os.path.join(folder, "usr", "sbin", "nats-server")
    if not runs(program):
        unpack_from_debian_unstable("nats-server", folder)  # it needs only libc
    return program if runs(program) else fall_back("nats-server")


@functools.cache
def valkey_server() -> str:
    folder = os.path.join(FOLDER, "valkey")
    program = os.path.join(folder, "bin", "valkey-server")
    if not runs(program):
        attempt(["micromamba", "create", "-y", "-p", folder, "-c", "conda-forge", "valkey-server"])
    return program if runs(program) else fall_back("valkey-server", "redis-server")


def rabbitmq_version(folder: str) -> str:
    packages = glob.glob("rabbitmq-server-*.json", root_dir=os.path.join(folder, "conda-meta"))
    return packages[0].split("-")[2] if packages else ""


def rabbitmq_folder() -> str:
    """Empty if RabbitMQ 4 cannot be had."""
    folder = os.path.join(FOLDER, "rabbitmq")
    if not rabbitmq_version(folder):
        attempt(["micromamba", "create", "-y", "-p", folder, "--override-channels",
                 "-c", "conda-forge", "rabbitmq-server>=4"])
    return folder if rabbitmq_version(folder) else ""


def valkey_benchmark() -> str:
    return valkey_server().removesuffix("server") + "benchmark"


def valkey_name() -> str:
    return "Valkey" if valkey_server().endswith("valkey-server") else "Redis"


def version_of(command: list[str]) -> str:
    text = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    found = re.search(r"\d+\.\d+\.\d+", text)
    return found[0] if found else "(unknown version)"
