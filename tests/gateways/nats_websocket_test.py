"""NATS over WebSocket: the frames byte by byte, logins and origins, then nats.js in Chromium."""

import functools
import http.server
import json
import os
import shutil
import socket
import ssl
import struct
import sys
import tempfile
import threading
from contextlib import closing
from pathlib import Path
from typing import Any

from gateway_node import HERE, PATIENCE, Node, Skipped, main, node_command
from nats_test import Raw, token_of

sys.path.append(str(HERE.parent / "system/monitor"))

from browser import Browser  # noqa: E402

OPTIONS = "--nats-port", "0", "--nats-websocket-port", "0"
TEXT, BINARY, CLOSE, PING, PONG = 0x81, 0x82, 0x88, 0x89, 0x8A
REFUSED = "-ERR 'Authorization Violation'\r\n"


def frame(kind: int, data: bytes) -> bytes:
    """Return a frame of a client."""
    if len(data) < 126:
        head = struct.pack("!BB", kind, 128 | len(data))
    elif len(data) < 65536:
        head = struct.pack("!BBH", kind, 254, len(data))
    else:
        head = struct.pack("!BBQ", kind, 255, len(data))
    return head + b"\1\1\1\1" + data.translate(bytes(byte ^ 1 for byte in range(256)))


class Socket:
    """A WebSocket. If `status` is 101, it has read INFO."""

    def __init__(self, address: str, path: str = "/", ca: str = "", **headers: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE)
        if ca:
            context = ssl.create_default_context(cadata=ca)
            self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
        usual = {"Host": address, "Upgrade": "websocket", "Connection": "Upgrade"}
        usual |= {"Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "a" * 22 + "=="}
        lines = "".join(f"{name}: {value}\r\n" for name, value in (usual | headers).items())
        self.socket.sendall(f"GET {path} HTTP/1.1\r\n{lines}\r\n".encode())
        self.file = self.socket.makefile("rb")
        self.status = int(self.file.readline().split()[1])
        while self.file.readline().strip():
            pass
        self.info: Any = json.loads(self.receive()[1][4:]) if self.status == 101 else None

    def receive(self) -> tuple[int, bytes]:
        kind, size = self.file.read(2)
        if size >= 126:
            size = int.from_bytes(self.file.read(2 if size == 126 else 8), "big")
        return kind, self.file.read(size)

    def ask(self, text: str = "") -> str:
        """Send the text and a PING. Return what comes before PONG, or before Close."""
        self.socket.sendall(frame(BINARY, f"{text}PING\r\n".encode()))
        pieces = []
        while (got := self.receive()) != (BINARY, b"PONG\r\n") and got[0] != CLOSE:
            pieces.append(got[1])
        return b"".join(pieces).decode()

    def log_in(self, token: str = "") -> str:
        options = {"verbose": False, "protocol": 1, "auth_token": token}
        return self.ask(f"CONNECT {json.dumps(options)}\r\n")


def test_commands_may_be_split_anywhere(node: Node) -> None:
    client = Socket(node.address("nats_websocket"), "/any/path?ticket=1&x=2")
    assert node.address("nats_websocket").endswith(f":{client.info['port']}")
    assert client.log_in() == ""
    pieces = frame(TEXT, b"SUB a 1\r\nPU") + frame(2, b"B a 2\r") + frame(PING, b"?")
    for byte in pieces + frame(0x80, b"\nh") + frame(BINARY, b""):
        client.socket.sendall(bytes([byte]))
    assert client.receive() == (PONG, b"?")
    assert client.ask("i\r\n") == "MSG a 1 2\r\nhi\r\n"
    for size in 100, 4001, 65536, 1 << 20:
        body = f"{size}\r\n{'x' * size}\r\n"
        assert client.ask(f"PUB a {body}" * 2) == f"MSG a 1 {body}" * 2


def test_commands_that_wait_keep_their_order_and_outlive_close(node: Node) -> None:
    client, other = Socket(node.address("nats_websocket")), Raw(node)
    assert other.ask("SUB w.* 1\r\n") == ""
    text = "".join(f"SUB s.{i} {i}\r\n" + f"PUB w.{i} 0\r\n\r\n" * 500 for i in range(50))
    start = frame(BINARY, f'CONNECT {{"verbose":false}}\r\n{text}'.encode())
    client.socket.sendall(start + frame(CLOSE, b""))
    for i in range(50 * 500):
        assert other.line() + other.line() == f"MSG w.{i // 500} 1 0\r\n\r\n"
    assert client.receive() == (CLOSE, struct.pack("!H", 1000))


def test_bad_input_ends_the_connection(node: Node) -> None:
    address = node.address("nats_websocket")
    assert Socket(address, "/v1/streams", Upgrade="none").status == 400
    assert "Maximum Payload" in Socket(address).ask("PUB a 99999999\r\n")
    client = Socket(address)
    client.socket.sendall(bytes([BINARY, 1, 0]))  # without a mask
    assert client.receive() == (CLOSE, struct.pack("!H", 1002))


def test_pages_and_proxies_are_no_local_programs(node: Node) -> None:
    for origin in "https://shop.example", "null":
        assert Socket(node.address("nats_websocket"), Origin=origin).status == 403
    with Node(*OPTIONS, env={"RAILGUN_FRONTD_HTTP_ORIGINS": "https://shop.example,*"}) as own:
        address, token = own.address("nats_websocket"), token_of(own, "page", "--role", "read")
        assert Socket(address, Origin="https://shop.example").log_in() == ""
        for headers in {"Origin": "https://x.example"}, {"Via": "proxy"}, {"Host": "x.example"}:
            assert Socket(address, **headers).log_in() == REFUSED
            assert Socket(address, **headers).ask("PUB a 0\r\n\r\n") == REFUSED
            assert Socket(address, **headers).log_in(token[:-3]) == REFUSED
            client = Socket(address, ca=own.adminctl("cert", "ca"), **headers)
            assert client.info["auth_required"] and client.info["tls_required"]
            assert client.log_in(token) == ""
            assert "Permissions Violation" in client.ask("PUB a 0\r\n\r\n")
    assert b'"ldm":true' in client.receive()[1]
    assert client.receive()[0] == CLOSE


def library_sources() -> dict[str, str]:
    """Return the modules of nats.js by their paths, in the versions that its JetStream uses."""
    top = HERE / "node_modules"
    return {
        f"/{file.relative_to(folder)}": file.read_text()
        for folder in (top, top / "@nats-io/jetstream/node_modules")
        for pattern in ("@nats-io/*/lib/*.js", "tweetnacl/nacl-fast.js")
        for file in folder.glob(pattern)
    }


PAGE = """async (sources, servers) => {
  const mains = { tweetnacl: "/tweetnacl/nacl-fast.js", "@nats-io/nuid": "/@nats-io/nuid/lib/nuid.js",
    "@nats-io/nats-core/internal": "/@nats-io/nats-core/lib/internal_mod.js" };
  const modules = {};
  const load = (name, from) => {
    const path = name[0] === "."
      ? new URL(name.replace(/([.]js)?$/, ".js"), `file://${from}`).pathname
      : mains[name] ?? `/${name}/lib/mod.js`;
    if (!(path in sources)) throw Error(`there is no module ${path}`);
    if (!modules[path]) {
      const module = (modules[path] = { exports: {} });
      const run = new Function("module", "exports", "require", sources[path]);
      run(module, module.exports, (other) => load(other, path));
    }
    return modules[path].exports;
  };
  const timeout = 60000;
  const nc = await load("@nats-io/nats-core").wsconnect({ servers, timeout }).catch(() => null);
  if (!nc) return "refused";
  nc.subscribe("echo", { callback: (_, message) => message.respond(message.data) });
  const echo = await nc.request("echo", "x".repeat(300000), { timeout });
  const js = load("@nats-io/jetstream").jetstream(nc, { timeout });
  await (await js.jetstreamManager()).streams.add({ name: "clicks" });
  await js.publish("clicks", "first");
  const message = await (await js.consumers.get("clicks")).next({ expires: timeout });
  await nc.drain();
  return [echo.data.length, message.string()];
}"""


def test_nats_js_works_in_chromium_on_listed_sites(_: Node) -> None:
    node_command("")
    if not (os.environ.get("CHROMIUM") or shutil.which("chromium")):
        raise Skipped("no chromium")
    with tempfile.TemporaryDirectory(prefix="rg-", ignore_cleanup_errors=True) as folder:
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder)
        site = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=site.serve_forever, daemon=True).start()
        listed, other = (f"http://{host}:{site.server_port}" for host in ("localhost", "127.0.0.1"))
        env = {"RAILGUN_FRONTD_HTTP_ORIGINS": listed}
        with Node(*OPTIONS, env=env) as node, closing(Browser(Path(folder))) as browser:
            arguments = json.dumps([library_sources(), f"ws://{node.address('nats_websocket')}"])
            for origin, wanted in (other, "refused"), (listed, [300000, "first"]):
                browser.open(origin)
                browser.wait(f"location.origin === '{origin}'")
                assert browser.run(f"({PAGE})(...{arguments})") == wanted
            assert node.adminctl("read", "clicks", "-f", "%p") == "first"


if __name__ == "__main__":
    main(globals(), *OPTIONS)
