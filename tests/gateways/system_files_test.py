"""Isolated daemons find the system's files where another distribution keeps them."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from gateway_node import HERE, Node, Skipped, main

DIST = HERE.parent / "dist"
# As on SUSE, the authorities are behind a link that leaves /etc.
ELSEWHERE = """
    ip link set lo up
    mount -t tmpfs ssl /etc/ssl
    [ ! -d /usr/lib/ssl ] || mount -t tmpfs ssl /usr/lib/ssl
    ln -s "$1/trusted/bundle.pem" /etc/ssl/ca-bundle.pem
    read -r site < <("$3" -B "$2/https_site.py" "$1/own/site.pem")
    openssl x509 -in "$1/own/site.pem" -out "$1/trusted/bundle.pem"
    bash "$2/system_files.sh" "$site" "$1/own/site.pem"
"""
APART = "unshare --map-root-user --mount --net --pid --mount-proc --fork --kill-child".split()


def test_clients_mirrors_oidc_pushes_and_schedules_find_authorities_and_zones(node: Node) -> None:
    if subprocess.run([*APART, "true"], check=False).returncode != 0 or Path("/etc/pki/tls").exists():
        raise Skipped("it needs namespaces, and a system like Debian")
    for folder in "trusted", "own":
        (node.dir / folder).mkdir()
    shutil.copytree("/usr/share/zoneinfo/Europe", node.dir / "zones/Europe")
    env = {name: value for name, value in os.environ.items() if not name.startswith("SSL_CERT")}
    env["PATH"] = f"{node.program.resolve().parent}:{env['PATH']}"
    env["TZDIR"] = str(node.dir / "zones")
    env["ASAN_OPTIONS"] = env.get("ASAN_OPTIONS", "") + ":detect_leaks=0"  # as in isolation_test
    command = [*APART, "bash", "-ec", ELSEWHERE, "bash", str(node.dir), str(DIST), sys.executable]
    subprocess.run(command, env=env, check=True)


if __name__ == "__main__":
    main(globals())
