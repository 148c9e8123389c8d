"""JetStream's configurations: what is accepted, what reads back, and what is refused."""

from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_peer import SECOND, Peer
from nats_test import Raw, token_of

Config = dict[str, Any]
FUTURE: Config = {"later": {"mode": "none", "parts": [{"size": 0, "on": False}], "a": ""}, "b": -1}


def code(answer: Config) -> int:
    return int(answer.get("error", {}).get("err_code", 0))


def consumer(peer: Peer, path: str, config: Config, **request: Any) -> Any:
    config = {"durable_name": path.partition(".")[2], "ack_policy": "explicit", **config}
    return peer.api(f"CONSUMER.CREATE.{path}", {"config": config, **request})


def test_empty_settings_ask_for_nothing(node: Node) -> None:
    peer = Peer(node.address("nats"))
    plain = peer.api("STREAM.CREATE.empty")["config"]
    empty: Config = {"placement": {"cluster": "", "tags": []}, "consumer_limits": {"later": 0}}
    more: Config = {"subject_transform": {"src": "", "dest": ""}, "persist_mode": "default"}
    more["pedantic"] = True
    assert peer.api("STREAM.CREATE.empty", empty | more | FUTURE)["config"] == plain
    assert '"error"' not in peer.request("$JS.API.STREAM.CREATE.empty", " { }\n").payload
    plain = consumer(peer, "empty.c", {})["config"]
    never = "0001-01-01T00:00:00Z"
    config = {"priority_policy": "none", "opt_start_time": never, "pause_until": never, **FUTURE}
    assert consumer(peer, "empty.c", config, action="create")["config"] == plain


def test_a_missing_feature_is_named(node: Node) -> None:
    peer = Peer(node.address("nats"))
    features = {"mirror": {"name": "default"}, "sources": [{"name": "none"}], "allow_atomic": True}
    features |= {"allow_msg_counter": True, "allow_batched": True, "later": {"a": [0, 1]}}
    features |= {"placement": {"preferred": "a"}, "consumer_limits": {"a": 1}, "first_seq": 2}
    for name, value in features.items():
        error = peer.api("STREAM.CREATE.named", {name: value})["error"]
        assert error["err_code"] == 10052 and f"{name} is not supported" in error["description"]
    peer.api("STREAM.CREATE.named")
    error = consumer(peer, "named.c", {"priority_groups": ["default"]})["error"]
    assert "priority groups" in error["description"]


def test_settings_read_back_although_native_fields_are_coarser(node: Node) -> None:
    peer = Peer(node.address("nats"))
    both: Config = {"description": "d" * 4096, "metadata": {"empty": ""}}
    stream = both | {"max_age": 3600 * SECOND + 1, "duplicate_window": SECOND // 5}
    stream |= {"max_msg_size": 2**31 - 1, "max_bytes": 2**63 - 1, "max_msgs_per_subject": 2**40}
    stream |= {"max_msgs": 2**63 - 1}
    assert stream.items() <= peer.api("STREAM.CREATE.back", stream)["config"].items()
    config = both | {"inactive_threshold": 2**63 - 1, "max_ack_pending": 2 * 10**6}
    config |= {"ack_wait": SECOND + 1}
    assert config.items() <= consumer(peer, "back.c", config)["config"].items()
    assert peer.api("STREAM.UPDATE.back", both)["config"]["duplicate_window"] == 120 * SECOND
    node.adminctl("stream", "set", "back", "--description", "native")
    assert peer.api("STREAM.INFO.back")["config"]["description"] == "native"
    pushed = consumer(peer, "back.p", {"ack_policy": "none", "deliver_subject": "to"})["config"]
    assert not {"ack_wait", "max_ack_pending", "max_waiting"} & set(pushed)


def test_an_update_keeps_matchers_that_nats_cannot_express(node: Node) -> None:
    peer = Peer(node.address("nats"))
    node.adminctl("stream", "ensure", "wide", "--subjects", "wide.# far.#.end")
    node.adminctl("group", "ensure", "wide", "c", "--filter", "wide.a.#")
    stream = peer.api("STREAM.INFO.wide")["config"]
    stream["subjects"].append("further.>")
    subjects = peer.api("STREAM.UPDATE.wide", stream)["config"]["subjects"]
    assert subjects == ["wide.#", "far.#.end", "further.>"]
    assert code(peer.api("STREAM.UPDATE.wide", stream | {"subjects": ["new.#"]})) == 10052
    config = peer.api("CONSUMER.INFO.wide.c")["config"] | {"description": "new"}
    assert config.items() <= consumer(peer, "wide.c", config, action="update")["config"].items()
    assert code(consumer(peer, "wide.c", config | {"filter_subjects": ["wide.#"]})) == 10052


def test_configurations_are_compared_by_meaning(node: Node) -> None:
    peer = Peer(node.address("nats"))
    one: Config = {"subjects": ["m.a", "m.b"], "metadata": {"a": "1", "b": "2"}}
    two: Config = {"subjects": ["m.b", "m.a"], "metadata": {"b": "2", "_nats.ver": "2", "a": "1"}}
    other = one | {"metadata": {"a": "2", "b": "1"}}
    assert [code(peer.api("STREAM.CREATE.m", each)) for each in (one, two, other)] == [0, 0, 10058]
    assert peer.api("STREAM.UPDATE.m", two)["config"]["subjects"] == ["m.b", "m.a"]
    one = {"deliver_policy": "by_start_time", "opt_start_time": "2020-01-01T12:00:00Z"}
    two = one | {"opt_start_time": "2020-01-01T13:00:00.000+01:00"}
    other = one | {"opt_start_time": "2020-01-01T13:00:00Z"}
    for action, refusal in ("create", 10148), ("update", 10012):
        answers = [consumer(peer, "m.c", each, action=action) for each in (one, two, other)]
        assert list(map(code, answers)) == [0, 0, refusal]


def test_invalid_configurations_get_the_codes_of_nats(node: Node) -> None:
    peer = Peer(node.address("nats"))
    wrong: dict[int, Config] = {
        10025: {"retention": "long"},
        10056: {"name": "other"},
        10074: {"num_replicas": 2},
        10133: {"num_replicas": -1},
        10157: {"max_msgs": -2, "pedantic": True},
    }
    assert [code(peer.api("STREAM.CREATE.bad", each)) for each in wrong.values()] == list(wrong)
    peer.api("STREAM.CREATE.bad", {"consumer_limits": {"max_ack_pending": 7}})
    wrong = {
        10017: {"durable_name": "other"},
        10079: {"deliver_subject": "to.*"},
        10086: {"rate_limit_bps": 8},
        10094: {"opt_start_seq": 3},
        10095: {"sample_freq": "often"},
        10121: {"max_ack_pending": 8},
        10136: {"filter_subject": "a", "filter_subjects": ["b"]},
        10138: {"filter_subjects": ["a.b.c", "a.>"]},
        10139: {"filter_subjects": [""]},
        10184: {"backoff": [-1]},
    }
    assert [code(consumer(peer, "bad.c", each)) for each in wrong.values()] == list(wrong)
    assert code(consumer(peer, "bad.c", {}, pedantic=True)) == 10157
    crossing = consumer(peer, "bad.c", {"filter_subjects": ["a.*", "*.b"]})
    assert crossing["config"]["max_ack_pending"] == 7
    assert code(peer.api("STREAM.UPDATE.bad", {"consumer_limits": {"max_ack_pending": 6}})) == 10069
    assert code(peer.api("STREAM.LEADER.STEPDOWN.bad")) == 10010
    assert code(peer.api("STREAM.PURGE.bad", {"filter": [""]})) == 10003


def test_an_existing_consumer_may_keep_filters_that_overlap(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.old")
    node.adminctl("group", "ensure", "old", "c", "--filter", "a.*,a.b")
    assert code(consumer(peer, "old.c", {"filter_subjects": ["a.*", "a.b"]})) == 0


def test_an_update_changes_max_waiting_of_a_push_consumer(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.push")
    for action, count in ("create", 512), ("update", 0), ("update", 512), ("", 0):
        config = {"deliver_subject": "to", "max_waiting": count}
        answer = consumer(peer, "push.c", config, action=action)
        assert answer["config"].get("max_waiting", 0) == count


def test_a_setting_without_an_effect_makes_another_consumer(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.idle")
    plain: Config = {"ack_policy": "none", "deliver_subject": "to"}
    assert code(consumer(peer, "idle.c", plain, action="create")) == 0
    for name, value in ("max_ack_pending", -1), ("ack_wait", SECOND), ("max_waiting", 5):
        assert code(consumer(peer, "idle.c", plain | {name: value}, action="create")) == 10148


def test_a_creation_is_repeated_although_the_stored_ack_wait_is_rounded(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.round")
    for wait, outcome in (SECOND, 0), (SECOND - 7, 0), (2 * SECOND, 10148):
        assert code(consumer(peer, "round.c", {"ack_wait": wait}, action="create")) == outcome


def test_a_plain_stream_counts_its_subjects(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.count", {"subjects": ["count.*"]})
    for word in "abac":
        peer.request(f"count.{word}", "")
    wait_for(lambda: peer.api("STREAM.INFO.count")["state"].get("num_subjects") == 3)
    peer.api("STREAM.MSG.DELETE.count", {"seq": 2})
    details = {"deleted_details": True}
    wait_for(lambda: peer.api("STREAM.INFO.count", details)["state"].get("num_subjects") == 2)
    assert peer.api("STREAM.INFO.count", details)["state"]["deleted"] == [2]
    peer.send("\r\n".join(f"PUB count.{n % 500} 0\r\n" for n in range(20_000)))
    peer.request("count.last", "")
    wait_for(lambda: peer.api("STREAM.INFO.count")["state"].get("num_subjects") == 503)


def test_a_lone_node_takes_any_placement(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.placed")
    for wish in {"tags": ["default"]}, {"cluster": "east"}, {"cluster": "a", "tags": ["b", "c"]}:
        assert peer.api("STREAM.UPDATE.placed", {"placement": wish})["config"]["placement"] == wish


def test_a_name_may_have_other_signs(node: Node) -> None:
    peer = Peer(node.address("nats"))
    for name in "a:b", "$x@y=1~z,%s", "größe", "_b64-YWJj":
        assert code(peer.api(f"STREAM.CREATE.{name}", {"retention": "workqueue"})) == 0
        assert peer.api("STREAM.NAMES", {"subject": name})["streams"] == [name]
        assert consumer(peer, f"{name}.c", {"max_deliver": 1})["stream_name"] == name
        assert f'"stream":"{name}","seq":1' in peer.request(name, "job").payload
        job = peer.pull(f"{name}.c", 1)[0]
        assert job.reply.startswith(f"$JS.ACK.{name}.c.") and peer.answer(job, "+TERM") == ""
        assert peer.api(f"STREAM.MSG.GET.{name}", {"seq": 1})["message"]["subject"] == name
        assert peer.api(f"STREAM.DELETE.{name}")["success"]


def test_limits_become_interest(node: Node) -> None:
    peer = Peer(node.address("nats"))
    interest = {"retention": "interest"}
    peer.api("STREAM.CREATE.turn")
    consumer(peer, "turn.c", {})
    for word in "abc":
        peer.request("turn", word)
    peer.answer(peer.pull("turn.c", 2)[1], "+ACK")
    rules = "--rule", "allow ensure stream:turn", "--rule", "allow sub topic:#"
    client = Raw(node, auth_token=token_of(node, "app", *rules))
    error = client.request("$JS.API.STREAM.UPDATE.turn", interest)["error"]
    assert "manage" in error["description"]
    assert peer.api("STREAM.UPDATE.turn", interest)["config"]["retention"] == "interest"
    details = {"deleted_details": True}
    wait_for(lambda: peer.api("STREAM.INFO.turn", details)["state"].get("deleted") == [2])
    node.adminctl("stream", "ensure", "log")
    assert code(peer.api("STREAM.UPDATE.log", interest)) == 10052


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
