"""What writers and operators see of a mirror's copies, and what restores and repairs keep."""

import shutil
import socket
import subprocess
from urllib.request import urlopen

from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site


def output(*command: str) -> str:
    done = subprocess.run(
        command, input="x", capture_output=True, text=True, timeout=PATIENCE, check=False
    )
    return done.stdout + done.stderr


def check_writers(node: Node) -> None:
    assert "mirror's copy" in output(*node.command("put", "s", "k", "x"))
    assert "Policy violation" in output("kcat", "-b", node.address("kafka"), "-P", "-t", "s")
    host, port = node.address("nats").split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as nats:
        nats.sendall(b'CONNECT {"verbose":false}\r\nSUB in 1\r\nPUB s.a in 1\r\nx\r\n')
        assert "mirror's copy" in next(line for line in nats.makefile() if line.startswith("{"))


def test_a_copy_refuses_writers_and_goes_on_after_repairs_and_restores(node: Node) -> None:
    source = Site(node, "source")
    source.do("stream ensure s --subjects s.a")
    source.do("group ensure s g")
    source.do("pub s", "1\n2\n")
    source.do("consume s -g g --count 1")
    with Node() as lost, Node() as new:
        copy, restored = Site(lost, "default"), Site(new, "default")
        (lost.dir / "store").mkdir()
        copy.do(f"store set dir:{lost.dir}/store")
        (lost.dir / "key").write_text(copy.do("store key"))
        copy.mirror(source)
        wait_for(lambda: not copy.error("group info s g") and copy.ask("group info s g")["floor"])
        check_writers(lost)
        with urlopen(f"http://{(lost.dir / 'run/logd-0.http').read_text().strip()}/metrics") as got:
            assert int(got.read().split(b"\nrailgun_mirror_lag_seconds ")[1].split()[0]) > 0
        copy.do(f"stream backup s {lost.dir}/s.tar")

        def goes_on(site: Site) -> None:
            source.do("pub s more")
            wait_for(lambda: site.records("s") == source.records("s"))

        copy.do("down")
        shutil.copytree(lost.dir / "data", lost.dir / "old")
        lost.up()
        goes_on(copy)
        copy.do("store take-over --yes")
        copy.do("store ship --wait")
        copy.do("down")

        restored.do(f"restore --from dir:{lost.dir}/store --key {lost.dir}/key")
        restored.do("cluster resume")
        assert restored.ask("group info s g")["floor"] == 1
        restored.mirror(source)
        goes_on(restored)

        shutil.rmtree(lost.dir / "data")
        (lost.dir / "old").rename(lost.dir / "data")
        copy.do(f"node restored {lost.dir}")
        lost.up()
        wait_for(lambda: "--accept-loss" in output(*lost.command("stream", "repair", "--all")))
        copy.do("stream repair --all --accept-loss")
        copy.do("cluster resume")
        goes_on(copy)

        # Only its ID tells this source from the old one.
        restored.do("mirror delete m --yes m")
        wait_for(lambda: "no such mirror" in output(*new.command("cluster", "status")))
        restored.do("stream delete s --yes s")
        source.do(f"stream backup s {new.dir}/s.tar")
        source.do("stream delete s --yes s")
        source.do(f"stream restore {new.dir}/s.tar")
        restored.do(f"stream restore {lost.dir}/s.tar")
        restored.mirror(source)
        restored.wait("s", state="diverged")
        restored.do(f"stream restore {lost.dir}/s.tar --as own")
        restored.do("pub own x")


if __name__ == "__main__":
    main(globals())
