"""Mirrors from JetStream. The source is nats-server, or our own gateway."""

import base64
import json
import re
import shlex
import subprocess
from typing import Any

from gateway_node import HERE, PATIENCE, Node, main, run, wait_for
from jetstream_peer import NATS_SERVER, Peer, nats_server, recent_server
from nats_keys import NKey


def attempt(node: Node, *words: str) -> str:
    command = node.command(*words)
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE)
    return f"{done.returncode} {done.stdout}{done.stderr}"


def mirror(new: Node, name: str, address: str, secret: str = "# none") -> str:
    (new.dir / "secret").write_text(secret)
    url = address if "://" in address else f"nats://{address}"
    source = "--from", url, "--secret-file", str(new.dir / "secret")
    return attempt(new, "mirror", "ensure", name, *source, "--streams", name)


def messages(peer: Peer, stream: str) -> list[Any]:
    found: list[Any] = [(0,)]
    while True:
        wanted = {"seq": found[-1][0] + 1, "next_by_subj": ">"}
        answer = peer.api(f"STREAM.MSG.GET.{stream}", wanted)
        if "error" in answer:
            return found[1:]
        got = answer["message"]
        time = (got["time"][:-1].replace(".", "") + "000")[:22]
        headers = base64.b64decode(got.get("hdrs", "")).split(b"\r\n")[1:-2]
        found.append((got["seq"], got["subject"], time, headers, got.get("data", "")))


def state(peer: Peer, stream: str) -> tuple[int, int]:
    found = peer.api(f"STREAM.INFO.{stream}").get("state", {})
    return found.get("messages"), found.get("last_seq")


def catch_up(old: Peer, new: Peer, stream: str) -> None:
    wait_for(lambda: state(new, stream) == state(old, stream))
    assert messages(new, stream) == messages(old, stream), stream


def test_a_program_continues_after_the_steps_of_the_manual(new: Node) -> None:
    page = (HERE.parents[1] / "docs/use/nats-migrate.md").read_text()
    (new.dir / "secret").write_text("user=mover\npassword=word\n")
    with nats_server() as old:
        page = page.replace("nats1:4222", old).replace("nats.secret", str(new.dir / "secret"))
        dry_run, first, *others = map(shlex.split, re.findall(r"(?m)^adminctl (mirror .*)$", page))
        peers = Peer(old), Peer(new.address("nats"))
        new.javascript("mirror_nats.mjs", old, "before")
        streams = peers[0].api("STREAM.NAMES")["streams"]
        new.adminctl(*dry_run)
        new.adminctl(*first)
        for stream in streams:
            catch_up(*peers, stream)
        new.javascript("mirror_nats.mjs", old, "during")
        for command in others:
            new.adminctl(*command)
        for stream in streams:
            assert messages(peers[1], stream) == messages(peers[0], stream), stream
    new.javascript("mirror_nats.mjs", new.address("nats"), "after")


def copy_odd_messages(address: str, new: Node, name: str) -> None:
    old = Peer(address)
    config = {"name": name, "subjects": [f"{name}.*"]}
    old.api(f"STREAM.CREATE.{name}", config)
    odd = ["", "Z: 1\r\nEmpty: \r\nA: b: c\r\nZ: 2\r\n", "Last: \r\n", "Status: 404\r\n", ""]
    for i in range(200):
        old.request(f"{name}.a", "x" * (i % 2), "Status: 503\r\n" if i == 50 else odd[i % 5])
    old.request(f"{name}.big", "x" * 900_000)
    old.request(f"{name}.a", "last")
    for seq in 1, 2, 77, 202:
        old.api(f"STREAM.MSG.DELETE.{name}", {"seq": seq, "no_erase": True})
    old.api(f"STREAM.UPDATE.{name}", config | {"sealed": True})
    assert mirror(new, name, address).startswith("0 ")
    catch_up(old, Peer(new.address("nats")), name)
    old.api(f"STREAM.DELETE.{name}")
    old.api(f"STREAM.CREATE.{name}", config)
    wait_for(lambda: "replaced" in attempt(new, "mirror", "info", name))
    new.adminctl("mirror", "delete", name, "--yes", name)


def test_odd_messages_are_copied_but_no_new_stream_of_that_name(new: Node) -> None:
    with nats_server() as address:
        copy_odd_messages(address, new, "theirs")
    with Node() as old:
        copy_odd_messages(old.address("nats"), new, "ours")


def test_a_rollup_hides_no_message_of_another_subject(new: Node) -> None:
    with nats_server() as address:
        old, copy = Peer(address), Peer(new.address("nats"))
        config = {"name": "roll", "subjects": ["roll.*"], "allow_rollup_hdrs": True}
        old.api("STREAM.CREATE.roll", config)
        mirror(new, "roll", address)
        for i in range(1, 5):
            for number in range(70):  # for so many, the copier takes a consumer
                old.send(f"PUB roll.{number} 3\r\nold")
            old.request("roll.last", "old")
            wait_for(lambda: state(copy, "roll")[1] == state(old, "roll")[1])
            old.request(f"roll.new{i}", "kept")
            old.request(f"roll.{i}", "new", "Nats-Rollup: sub\r\n")
            wait_for(lambda: state(copy, "roll")[1] == state(old, "roll")[1])
            found = copy.api("STREAM.MSG.GET.roll", {"seq": state(old, "roll")[1] - 1})
            assert "message" in found, found
        catch_up(old, copy, "roll")
    new.adminctl("mirror", "delete", "roll", "--yes", "roll")


def test_a_few_changes_need_no_search_of_a_whole_bucket(new: Node) -> None:
    def delete(seq: int) -> None:
        assert old.api("STREAM.MSG.DELETE.aged", {"seq": seq, "no_erase": True})["success"]
        wait_for(lambda: state(copy, "aged") == state(old, "aged"))

    def searches() -> int:
        old.request("$JS.API.INFO", "")
        return sum("deleted_details" in request.payload for request in old.others)

    with nats_server() as address:
        old, copy = Peer(address), Peer(new.address("nats"))
        config: dict[str, Any] = {"name": "aged", "subjects": ["aged.*"], "storage": "memory"}
        config |= {"max_msgs_per_subject": 2, "allow_rollup_hdrs": True}
        old.api("STREAM.CREATE.aged", config)
        for i in range(8000):
            old.send(f"PUB aged.{i // 2 if i < 1000 else 'beat'} 1\r\nv")
        old.request("aged.beat", "v")
        mirror(new, "aged", address)
        wait_for(lambda: state(copy, "aged") == state(old, "aged"))
        old.send("SUB $JS.API.STREAM.INFO.aged asked")
        old.request("aged.3", "displaces one")
        old.request("aged.7", "displaces both", "Nats-Rollup: sub\r\n")
        old.request("aged.beat", "displaces a new one")
        wait_for(lambda: state(copy, "aged") == state(old, "aged"))
        delete(8001)  # only a state brings this to the copy
        assert searches() == 0
        old.request("aged.9", "hides no other removal")
        delete(100)
        assert searches() != 0
        assert messages(copy, "aged") == messages(old, "aged")
    new.adminctl("mirror", "delete", "aged", "--yes", "aged")


def test_a_consumer_without_acknowledgements_keeps_its_start(new: Node) -> None:
    with nats_server() as address:
        old, copy = Peer(address), Peer(new.address("nats"))
        old.api("STREAM.CREATE.late", {"name": "late", "subjects": ["late.*"]})
        for i in range(1, 21):
            old.request(f"late.{i % 4}", "old")
        time = old.api("STREAM.MSG.GET.late", {"seq": 7})["message"]["time"]
        starts: list[tuple[int, str, dict[str, Any]]] = [
            (1, "all", {}),
            (21, "new", {}),
            (21, "new", {"filter_subject": "late.1"}),
            (20, "last", {}),
            (18, "last", {"filter_subject": "late.2"}),
            (5, "by_start_sequence", {"opt_start_seq": 5}),
            (7, "by_start_time", {"opt_start_time": time}),
        ]
        if old.api("INFO")["api"].get("level"):  # nats-server 2.9 has only one filter
            starts.append((19, "last", {"filter_subjects": ["late.1", "late.3", "late.2"]}))
        cases = {f"c{i}_{held}": (held, *one) for i, one in enumerate(starts) for held in (0, 3)}
        for name, (_, _, policy, more) in cases.items():
            config = {"durable_name": name, "ack_policy": "explicit", "deliver_policy": policy}
            body = {"stream_name": "late", "config": config | more}
            old.api(f"CONSUMER.DURABLE.CREATE.late.{name}", body)
        for i in range(21, 41):
            old.request(f"late.{i % 4}", "new")
        for name, (held, *_) in cases.items():
            for _ in range(held):
                old.request(f"$JS.API.CONSUMER.MSG.NEXT.late.{name}", "1")
        mirror(new, "late", address)
        new.adminctl("mirror", "promote", "late")
    new.adminctl("mirror", "delete", "late", "--yes", "late")
    for name, (_, first, *_) in cases.items():
        copy.request(f"$JS.API.CONSUMER.MSG.NEXT.late.{name}", "1")
        assert copy.api(f"CONSUMER.INFO.late.{name}")["delivered"]["stream_seq"] == first, name


def test_a_list_of_last_messages_goes_on(new: Node) -> None:
    def create(name: str, **more: str) -> None:
        config = {"durable_name": name, "ack_policy": "explicit", "filter_subject": "list.*"}
        config |= {"deliver_policy": "last_per_subject", **more}
        old.api(f"CONSUMER.DURABLE.CREATE.list.{name}", {"stream_name": "list", "config": config})

    def take(peer: Peer, name: str, acknowledges: bool = True) -> int:
        message = peer.request(f"$JS.API.CONSUMER.MSG.NEXT.list.{name}", "1")
        if acknowledges:
            peer.request(message.reply, "+ACK")
        return message.seq

    store = "-sd", str(new.dir / "lists")
    with nats_server(*store) as address:
        old = Peer(address)
        old.api("STREAM.CREATE.list", {"name": "list", "subjects": ["list.*"]})
        create("past")
        for subject in "aaabbbcccc":
            old.request(f"list.{subject}", "old")
        assert [take(old, "past") for _ in range(6)] == [1, 2, 3, 4, 5, 6]
        saved = next((new.dir / "lists").rglob("past")) / "o.dat"
        wait_for(lambda: saved.exists() and b"\6" * 4 in saved.read_bytes())
    with nats_server(*store) as address:
        old = Peer(address)
        create("past", description="moves the time of creation")
    with nats_server(*store, program=recent_server()) as address:
        old = Peer(address)
        for name in "idle", "holds", "midway":
            create(name)
        assert take(old, "holds", False) == take(old, "midway") == 3
        for _ in range(2):
            old.request("list.b", "new")
        mirror(new, "list", address)
        new.adminctl("mirror", "promote", "list")
    new.adminctl("mirror", "delete", "list", "--yes", "list")
    copy = Peer(new.address("nats"))
    for name, rest in {"idle": [3, 6], "holds": [3, 6], "midway": [6], "past": [7, 8, 9]}.items():
        got = [take(copy, name) for _ in range(len(rest) + 3)]
        assert got == [*rest, 10, 11, 12], (name, got)


def test_a_damaged_message_is_no_gap(new: Node) -> None:
    store = new.dir / "nats"
    with nats_server("-sd", str(store)) as address:
        old = Peer(address)
        old.api("STREAM.CREATE.hurt", {"name": "hurt", "max_bytes": 100_000})
        for word in "first", "second", "third":
            old.request("hurt", word * 4000)
        wait_for(lambda: len(list(store.rglob("*.blk"))) == 3)
        block = next(store.rglob("2.blk"))
        block.write_bytes(block.read_bytes().replace(b"second", b"broken"))
        mirror(new, "hurt", address)
        wait_for(lambda: "damaged" in attempt(new, "mirror", "info", "hurt"))
        assert "third" not in attempt(new, "read", "hurt")
    new.adminctl("mirror", "delete", "hurt", "--yes", "hurt")


def test_a_refused_subject_stops_the_copy(new: Node) -> None:
    with nats_server() as address:
        old = Peer(address)
        old.api("STREAM.CREATE.long", {"name": "long", "subjects": ["long.>"]})
        for rest in "a" * 300, "b.#", "c.#", "d" + ".d" * 20:
            old.request(f"long.{rest}", rest[0])
        mirror(new, "long", address)
        wait_for(lambda: "message 2 has a subject" in attempt(new, "mirror", "info", "long"))
        new.adminctl("mirror", "skip", "long", "long", "--accept-loss")
        wait_for(lambda: "message 3 has a subject" in attempt(new, "mirror", "info", "long"))
        old.api("STREAM.MSG.DELETE.long", {"seq": 3, "no_erase": True})
        wait_for(lambda: new.adminctl("read", "long").split() == ["a", "d"])
    new.adminctl("mirror", "delete", "long", "--yes", "long")


def test_a_stream_stays_the_same_over_restarts_and_an_update(new: Node) -> None:
    for limit in 10, 20, 30:  # nats-server 2.9 shows another time of creation in the third round
        with nats_server("-sd", str(new.dir / "restarted")) as address:
            old = Peer(address)
            for verb in "CREATE", "UPDATE":
                old.api(f"STREAM.{verb}.same", {"name": "same", "max_msgs": limit})
            old.request("same", "word")
            mirror(new, "same", address)
            catch_up(old, Peer(new.address("nats")), "same")
    new.adminctl("mirror", "delete", "same", "--yes", "same")


def test_a_refused_setting_is_named(new: Node) -> None:
    with nats_server() as address:
        config = {"name": "loud", "republish": {"src": ">", "dest": "again.>"}}
        Peer(address).api("STREAM.CREATE.loud", config)
        assert "republish is not supported" in mirror(new, "loud", address)
    new.adminctl("mirror", "delete", "loud", "--yes", "loud")


def try_logins(
    new: Node,
    config: str,
    secrets: dict[str, str],
    host: str = "127.0.0.1",
    program: str = NATS_SERVER,
) -> None:
    (new.dir / "nats.conf").write_text(config)
    with nats_server("-c", str(new.dir / "nats.conf"), program=program) as address:
        for secret, reason in secrets.items():
            said = mirror(new, "login", address.replace("127.0.0.1", host), secret)
            assert said.startswith("0 ") == (not reason) and reason in said, (secret, said)
            assert "hidden" not in said
    new.adminctl("mirror", "delete", "login", "--yes", "login")


def test_logins_work_or_are_explained(new: Node) -> None:
    operator, account, user = map(NKey, "OAU")
    refused = "Authorization Violation"
    secrets = {"\ufeffuser = a\r\npassword = b=c\r\n": "", "user=a\npassword=hidden": refused}
    try_logins(new, 'authorization {user: a, password: "b=c"}', secrets)
    try_logins(new, "authorization {token: word}", {"word": "", "pass=hidden": "must have"})
    odd = 'k7\\w"Q\tz%s\u00e4\\'
    login = f"user={odd}\npassword={odd}"
    try_logins(new, f"authorization {{user: '{odd}', password: '{odd}'}}", {login: ""})
    try_logins(new, f"authorization {{token: '{odd}'}}", {f"token={odd}": ""})
    rights = 'permissions: {publish: "$JS.API.STREAM.LIST"}'
    config = f"authorization {{users: [{{user: a, password: b, {rights}}}]}}"
    try_logins(new, config, {"user=a\npassword=b": ""})
    try_logins(new, f"authorization {{users: [{{nkey: {user.name}}}]}}", {user.seed: ""})
    free = dict.fromkeys(["subs", "data", "payload", "conn"], -1)
    stores = free | {"disk_storage": -1}
    system = NKey("A", 1).name
    accounts = {
        account.name: operator.jwt(account.name, type="account", limits=stores),
        system: operator.jwt(system, type="account", limits=free),
    }
    config = f"operator: {operator.jwt(operator.name, type='operator')}\nresolver: MEMORY\n"
    config += f"system_account: {system}\nresolver_preload: {json.dumps(accounts)}"
    creds = f"-----BEGIN NATS USER JWT-----\n{account.jwt(user.name, type='user', **free)}\n"
    creds += f"------END NATS USER JWT------\n\nKeep it secret.\n\n{user.seed}\n"
    try_logins(new, config, {creds: ""})


def make_certificate(new: Node) -> tuple[str, str, str]:
    """Return the server's configuration, the certificate and its key."""
    key, cert = new.dir / "key.pem", new.dir / "cert.pem"
    make = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=a"
    run(*make.split(), "-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", cert)
    config = f'tls {{cert_file: "{cert}", key_file: "{key}", ca_file: "{cert}", verify: true}}'
    return config, cert.read_text(), key.read_text()


def test_the_handshake_may_come_first(new: Node) -> None:
    config, ca, own = make_certificate(new)
    config = config.replace("verify:", "handshake_first: true, verify:")
    first = "handshake_first=true\n"
    secrets = {ca + own + ca: "", first + own + ca: "self-signed"}
    try_logins(new, config, secrets, "tls://localhost", recent_server())
    try_logins(new, config, {first + ca + own + ca: "mismatch"}, program=recent_server())


def test_certificates_work_or_are_explained(new: Node) -> None:
    config, ca, own = make_certificate(new)
    secrets = {ca + own + ca: "", own + ca: "self-signed", ca: "certificate", ca + own: "after it"}
    try_logins(new, config, secrets, "localhost")
    try_logins(new, config, {ca + own + ca: "mismatch"})
    try_logins(new, "", {"# none": "ecure"}, "tls://127.0.0.1")
    try_logins(new, "", {"tls=true": "ecure", "\r\n": "is empty"})
    with Node(env={"RAILGUN_FRONTD_NATS_TLS": "true"}) as old:
        token = re.findall(r"//(.*)@", old.adminctl("user", "add", "mover", "--role", "read"))[0]
        said = mirror(new, "login", old.address("nats"), f"{token}\n{old.adminctl('cert', 'ca')}")
        assert said.startswith("0 "), said
    assert "cannot connect to" in mirror(new, "login", new.address("kafka"))
    new.adminctl("mirror", "delete", "login", "--yes", "login")


if __name__ == "__main__":
    main(globals())
