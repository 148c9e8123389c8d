"""Provokes the causes of common/base/causes.h, and looks at what their readers decide."""

import signal
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection

from certificates_test import FILES, SIGNING, issue
from gateway_node import PATIENCE, Node, main, run, wait_for
from jetstream_messages_test import publish, with_stream
from nats_test import token_of
from rights_native import Link, client_address, decode


def complaint(*command: str, stdin: str = "") -> str:
    done = subprocess.run(
        command, input=stdin, capture_output=True, text=True, check=False, timeout=PATIENCE
    )
    assert done.returncode != 0, done
    return done.stderr


def test_adminctl_gives_hints(node: Node) -> None:
    node.adminctl("stream", "ensure", "orders")
    node.adminctl("user", "add", "alice", "--role=read")
    for cause, words, hint in (
        ("CAUSE_MISSING", "stream info orderz", "(404): no stream 'orderz'"),
        ("CAUSE_THERE_IS_NO", "auth can-i pub stream:a --user alise", "no user 'alise'"),
        ("CAUSE_NATS_WILDCARD", "es sub a.>", "write '*.#'"),
    ):
        said = complaint(*node.command(*words.split()))
        assert hint in said, (cause, said)


def test_a_refused_record_is_named_by_its_line(node: Node) -> None:
    node.adminctl("stream", "ensure", "strict", "--dedup", "required", "--fence", "5")
    said = complaint(*node.command("pub", "strict", "--fence", "5"), stdin="x\n")
    assert "message ids" in said and "of the batch" not in said, ("CAUSE_OF_RECORD", said)


def test_a_pipe_ends_at_a_fenced_target(node: Node) -> None:
    node.adminctl("stream", "ensure", "source")
    node.adminctl("stream", "ensure", "target", "--fence", "5")
    node.adminctl("pub", "source", "x")
    said = complaint(*node.command("pipe", "source", "-g", "g", "--to", "target"))
    assert "FENCED" in said, ("CAUSE_OF_OUTPUT", said)


def test_a_change_of_a_later_version_is_refused(node: Node) -> None:
    root = Link(node, token_of(node, "boss", "--role=root"))
    error = decode("Error", root.ask("access", {"op": 99, "user": "boss"})["error"])
    assert error["detail"] == b"op: this is no change", error


def test_jetstream_chooses_its_errors(node: Node) -> None:
    peer = with_stream(node, "few", max_msgs=1, discard="new")
    with_stream(node, "tiny", max_bytes=1, discard="new")
    assert publish(peer, "few.a") == 1
    assert publish(peer, "few.a") == "maximum messages exceeded", "CAUSE_FULL_OF_RECORDS"
    assert publish(peer, "tiny.a") == "maximum bytes exceeded", "CAUSE_FULL_OF_BYTES"
    refused: list[tuple[str, str, object, str]] = [
        ("CAUSE_SUBJECTS_OVERLAP", "same", {"subjects": ["few.a"]}, "10065"),
        ("CAUSE_GATEWAY_TOO_LARGE", "large", {"metadata": {"a": "x" * 9000}}, "above 8 KiB"),
        ("CAUSE_BAD_CHARACTER", 'a"b', {"subjects": ["odd"]}, "without white space"),
    ]
    for cause, name, config, words in refused:
        answer = peer.api(f"STREAM.CREATE.{name}", config)
        assert words in str(answer), (cause, answer)


def test_http_explains_its_refusals(node: Node) -> None:
    node.adminctl("stream", "ensure", "web")
    for cause, headers, words in (
        ("CAUSE_BAD_PAYLOAD", {"Content-Type": "application/jsonl"}, b"wraps your own"),
        ("CAUSE_FOREIGN_ORIGIN", {"Origin": "http://pages.invalid"}, b"may not call"),
    ):
        with closing(HTTPConnection(*client_address(node), timeout=PATIENCE)) as http:
            http.request("POST", "/v1/streams/web/records", "{}\n", headers)
            body = http.getresponse().read()
        assert words in body, (cause, body)


def test_a_refused_certificate_has_a_remedy(node: Node) -> None:
    host, port = client_address(node)
    for cause, authority, remedy in (
        ("CAUSE_OTHER_CLUSTER", "a" * 52, "compare ca="),
        ("CAUSE_CERTIFICATE", "system", "must name this host"),
    ):
        server = f"railgun://{host}:{port}/?ca={authority}"
        said = complaint(str(node.program), "-s", server, "stream", "ls")
        assert remedy in said, (cause, said)


def meet(node: Node, context: ssl.SSLContext, *variables: str) -> str:
    """Return what adminctl says about a TLS server that takes one connection."""

    def serve() -> None:
        with listener:
            client = listener.accept()[0]
        with suppress(OSError), client:
            context.wrap_socket(client, server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        listener.settimeout(PATIENCE)
        server = f"railgun://127.0.0.1:{listener.getsockname()[1]}/?ca=system"
        pool.submit(serve)
        return complaint("env", *variables, str(node.program), "-s", server, "stream", "ls")


def test_a_failed_handshake_is_named(node: Node) -> None:
    said = meet(node, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))  # it has no certificate
    assert "TLS: " in said, ("CAUSE_TLS", said)


def test_a_certificate_from_the_future_blames_the_clocks(node: Node) -> None:
    (FILES / "signing").write_text(SIGNING)
    (FILES / "index").touch()
    issue("own", "/CN=own", "own", "subjectAltName=IP:127.0.0.1")
    pem, key = FILES / "future.pem", FILES / "own.key"
    sign = f"ca -batch -notext -selfsign -config {FILES}/signing -in {FILES}/request -out {pem}"
    sign += f" -keyfile {key} -startdate 21000101000000Z -enddate 21010101000000Z"
    run("openssl", *sign.split())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem, key)
    said = meet(node, context, f"SSL_CERT_FILE={pem}")
    assert "check the clocks" in said, ("CAUSE_NOT_YET_VALID", said)


def test_up_names_settings_that_openssl_cannot_use(node: Node) -> None:
    file = FILES / "foreign.cnf"
    file.write_text("config_diagnostics=1\nopenssl_conf=a\n[a]\nalg_section=b\n[b]\nunknown=yes\n")
    said = complaint("env", f"OPENSSL_CONF={file}", *node.command("up", "--detach"))
    assert f"'{file}': unset OPENSSL_CONF" in said and said.count("\n") == 1, said


def test_a_node_without_the_voters_says_how_to_go_on(_: Node) -> None:
    with Node("--cluster-port", "22000") as first:
        token = first.adminctl("cluster", "token").strip()
        with Node("--cluster-port", "22100", "--join", token) as second:
            first.signal_all(signal.SIGKILL)
            drain = second.command("node", "drain", "1")
            wait_for(lambda: "this needs a majority" in complaint(*drain))  # CAUSE_TOO_FEW_NODES


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
