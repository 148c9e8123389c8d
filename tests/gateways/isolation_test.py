"""A node does its work when its daemons are isolated, as in the units and the chart."""

import os
import signal
import ssl
from pathlib import Path

from gateway_node import Node, main, run, wait_for

ISOLATED = {
    "RAILGUN_ISOLATED": "true",
    # a confined frontd cannot read the list of known leaks
    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0",
}


def test_the_store_works_even_after_the_key_for_envelopes_is_lost(other: Node) -> None:
    (other.dir / "store").mkdir()
    soon = {"RAILGUN_RAFTD_STORE_LOOK_EVERY": "200ms"}  # after a start, uploads wait for some looks
    with Node("--kafka-port", "0", env=ISOLATED | soon) as node:
        node.adminctl("store", "set", f"dir:{other.dir}/store")
        node.adminctl("stream", "ensure", "orders")
        run(node.program, "down", "--dir", node.dir)
        (node.dir / "data/raftd/envelope-key").unlink()
        node.up()
        node.adminctl("pub", "orders", "apple")
        node.adminctl("store", "ship", "--wait")
        assert (node.dir / "data/raftd/envelope-key").exists()


def test_a_certificate_is_renewed_through_a_link_and_settings_are_reloaded(other: Node) -> None:
    def renew(file: Path) -> None:
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout -"
        file.write_text(run(*make.split(), "-subj", "/CN=localhost"))
        link.with_name("next").symlink_to(file)
        link.with_name("next").replace(link)

    def is_served() -> bool:
        port = int(node.address("kafka").rpartition(":")[2])
        return ssl.get_server_certificate(("localhost", port)) in link.read_text()

    link = other.dir / "live/node.pem"
    for folder in "live", "archive", "elsewhere":
        (other.dir / folder).mkdir()
    renew(other.dir / "archive/1")
    files = {f"RAILGUN_FRONTD_TLS_{name}": str(link) for name in ("CERTIFICATE", "KEY")}
    with Node("--kafka-port", "0", env=ISOLATED | files) as node:
        renew(other.dir / "archive/2")
        wait_for(is_served)
        node.kill("frontd-15", signal.SIGHUP)
        wait_for(lambda: "configuration reloaded" in node.log())
        if "Landlock cannot be used" not in node.log():
            renew(other.dir / "elsewhere/3")
            wait_for(lambda: "restart frontd" in node.log())


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
