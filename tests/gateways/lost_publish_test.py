"""A batch of `stream import` or `pub --once` gets no answer. Was the batch stored, or another's?"""

import socket
import subprocess
import threading
from collections.abc import Callable
from contextlib import suppress

from gateway_node import PATIENCE, Node, main

# Gets bytes, and whether the client has sent them. Returns True to drop the bytes.
Drops = Callable[[bytes, bool], bool]
COMMANDS = {"stream import {}": '{"payload": "mine", "key": "k"}\n', "pub {} --once --key k": "mine\n"}


def pass_on(source: socket.socket, sink: socket.socket, is_client: bool, drops: Drops) -> None:
    with suppress(OSError), source, sink:
        while data := source.recv(1 << 16):
            if not drops(data, is_client):
                sink.sendall(data)


def serve(listener: socket.socket, node: Node, drops: Drops) -> None:
    port = int((node.dir / "run/frontd-0.port").read_text().split()[0])
    with suppress(OSError):
        while True:
            client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
            for way in (client, server, True), (server, client, False):
                threading.Thread(target=pass_on, args=(*way, drops), daemon=True).start()


def through_proxy(node: Node, command: str, stream: str, drops: Drops) -> subprocess.CompletedProcess[str]:
    node.adminctl("stream", "ensure", stream)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener, node, drops), daemon=True).start()
        words = f"-s 127.0.0.1:{listener.getsockname()[1]} --timeout 3s {command.format(stream)}"
        return subprocess.run([node.program, *words.split()], input=COMMANDS[command],
                              capture_output=True, text=True, timeout=PATIENCE, check=False)


def lose_the_batch(node: Node, command: str, stream: str) -> None:
    def drops(data: bytes, is_client: bool) -> bool:
        is_lost = is_client and b"mine" in data and not node.adminctl("read", stream)
        if is_lost:
            node.adminctl("pub", stream, "theirs", "--key", "k")
        return is_lost

    done = through_proxy(node, command, stream, drops)
    assert node.adminctl("read", stream).split() == ["theirs"]
    assert done.returncode != 0 and "somebody else publishes" in done.stderr, done


def lose_the_answer(node: Node, command: str, stream: str) -> None:
    seen: list[str] = []

    def drops(data: bytes, is_client: bool) -> bool:
        if is_client and b"mine" in data and not seen:
            seen.append("batch")
        elif not is_client and seen == ["batch"]:
            seen.append("answer")
            return True
        return False

    done = through_proxy(node, command, stream, drops)
    assert seen == ["batch", "answer"] and done.returncode == 0, done
    assert node.adminctl("read", stream).split() == ["mine"]


def test_a_lost_batch_is_not_reported_as_stored(node: Node) -> None:
    for number, command in enumerate(COMMANDS):
        lose_the_batch(node, command, f"lost-{number}")


def test_a_batch_whose_answer_is_lost_is_stored_once(node: Node) -> None:
    for number, command in enumerate(COMMANDS):
        lose_the_answer(node, command, f"unanswered-{number}")


if __name__ == "__main__":
    main(globals())
