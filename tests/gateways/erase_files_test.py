"""Erasures in a node's files when its settings, its disk or its store are unusual."""

import base64
import http.server
import random
import shutil
import threading
from pathlib import Path

from gateway_node import Node, main, wait_for
from timer_commands_test import ctl, data

RANDOM = random.Random(1)


def new_mark() -> str:
    """Text that does not compress, so that files have it as it is."""
    return base64.b85encode(RANDOM.randbytes(32)).decode().replace("-", "_")


def files_with(node: Node, mark: str) -> list[Path]:
    found = []
    for file in (node.dir / "data").rglob("*"):
        try:
            found += [file] if file.is_file() and mark.encode() in file.read_bytes() else []
        except FileNotFoundError:  # logd has just deleted it
            continue
    return found


def publish(node: Node, stream: str, key: str) -> str:
    mark = new_mark()
    node.adminctl("stream", "ensure", stream)
    node.adminctl("pub", stream, "--key", key, mark)
    return mark


def erase(node: Node, stream: str, options: str = "--wait") -> None:
    ctl(node, f"stream erase {stream} --key ann --yes {stream} {options}")


def places(node: Node) -> list[str]:
    return [rest["place"] for rest in data(node, "erasure status").get("left", [])]


def test_an_erasure_seals_even_if_sealing_is_off(_: Node) -> None:
    with Node("--port", "0", env={"RAILGUN_LOGD_HISTORY_SEAL": "false"}) as node:
        gone, kept = publish(node, "s", "ann"), publish(node, "s", "bob")
        assert files_with(node, gone)
        erase(node, "s")
        assert not files_with(node, gone)
        assert node.adminctl("read", "s").split() == [kept]


def test_a_damaged_chunk_holds_back_no_other_file(_: Node) -> None:
    with Node("--port", "0") as node:
        stuck, damaged = publish(node, "s", "ann"), publish(node, "damaged", "bob")
        ctl(node, "stream erase s --wait --yes s")  # seals both records into one file
        ctl(node, "down")
        [file] = files_with(node, damaged)
        assert files_with(node, stuck) == [file]
        file.write_bytes(file.read_bytes().replace(damaged.encode(), new_mark().encode()))
        node.up()
        ctl(node, "cluster set erase_within=10s")
        erase(node, "s", "")
        wait_for(lambda: "chunks" in places(node))
        later = publish(node, "later", "ann")
        erase(node, "later", "")
        wait_for(lambda: not files_with(node, later))
        assert data(node, "erasure status")["state"] != "done"
        assert "cannot be rewritten" in (node.dir / "log/logd.log").read_text()
        ctl(node, "stream remove damaged --offsets 1 --yes damaged")
        wait_for(lambda: data(node, "erasure status")["state"] == "done")
        assert not files_with(node, stuck)


def test_the_answer_of_a_receiver_is_erased(node: Node) -> None:
    mark = publish(node, "pushed", "ann")

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response(500)
            self.send_header("content-length", str(len(mark)))
            self.end_headers()
            self.wfile.write(mark.encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        ctl(node, f"push ensure pushed p --url http://127.0.0.1:{server.server_port}/")
        wait_for(lambda: mark in ctl(node, "push info pushed p"))
        ctl(node, "push pause pushed p")
        erase(node, "pushed")
        server.shutdown()
    assert mark not in ctl(node, "push info pushed p") and not files_with(node, mark)


def test_a_store_that_is_set_during_an_erasure_keeps_no_record_in_a_chunk(_: Node) -> None:
    with Node("--port", "0") as node:
        gone, kept = publish(node, "s", "ann"), publish(node, "s", "bob")
        ctl(node, "stream ensure other")
        erase(node, "other")  # now the next round waits
        erase(node, "s", "")
        wait_for(lambda: places(node) == ["turn"])
        store = node.dir / "store"
        store.mkdir()
        (store / "s").touch()  # no record can be uploaded
        ctl(node, f"store set dir:{store}")
        ctl(node, "cluster set erase_within=10s")
        wait_for(lambda: node.metric("erase_rounds_total") > 1)
        (store / "s").unlink()
        wait_for(lambda: data(node, "erasure status")["state"] == "done")
        assert not files_with(node, gone)
        assert node.adminctl("read", "s").split() == [kept]


def test_a_dead_letter_from_before_a_repair_goes_although_no_group_lists_it(_: Node) -> None:
    with Node("--port", "0") as node:
        publish(node, "s", "ann")
        kept = publish(node, "s", "bob")
        ctl(node, "group ensure s g --dlq dead")
        ctl(node, "consume s --group g --reject --count 2")
        wait_for(lambda: len(node.adminctl("read", "dead").split()) == 2)
        ctl(node, "dlq drop s g 1-2")
        ctl(node, "down")
        ctl(node, f"node restored {node.dir}")
        node.up()
        ctl(node, "stream repair --all --accept-loss")
        ctl(node, "cluster resume")
        ctl(node, "stream erase s --key ann --yes s")
        assert node.adminctl("read", "dead").split() == [kept]


def test_objects_of_a_history_that_was_given_up_are_deleted(_: Node) -> None:
    with Node("--port", "0") as node:
        store = node.dir / "store"
        store.mkdir()
        ctl(node, f"store set dir:{store}")
        kept = publish(node, "s", "bob")
        ctl(node, "store ship")
        needed = set(store.rglob("*.rgc"))
        with node.hang("logd"), node.hang("raftd"):
            shutil.copytree(node.dir / "data", node.dir / "snapshot")
        publish(node, "s", "ann")
        ctl(node, "store ship")
        ctl(node, "down")
        shutil.rmtree(node.dir / "data")
        (node.dir / "snapshot").rename(node.dir / "data")
        ctl(node, f"node restored {node.dir}")
        node.up()
        ctl(node, "stream repair s --without-store --accept-loss")
        ctl(node, "store take-over --yes --accept-loss")
        ctl(node, "cluster resume")
        assert set(store.rglob("*.rgc")) > needed
        erase(node, "s")
        assert set(store.rglob("*.rgc")) == needed
        assert node.adminctl("read", "s").split() == [kept]


if __name__ == "__main__":
    main(globals())
