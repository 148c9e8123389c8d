"""AMQP's monitoring port answers the requests of KEDA, Flower and probes."""

import base64
import json
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from typing import Any
from urllib.parse import quote

import pika  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for

QUICK = "disable_stats=true"
COUNTS = "messages", "messages_ready", "messages_unacknowledged", "consumers"


@contextmanager
def channel_of(node: Node, vhost: str = "%2F") -> Iterator[Any]:
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(vhost=vhost))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def ask(http: HTTPConnection, path: str, login: str, **headers: str) -> tuple[int, Any]:
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    http.request("GET", f"/api/{path}", headers=headers)
    answer = http.getresponse()
    is_json = answer.headers["Content-Type"] == "application/json"
    return answer.status, json.load(answer) if is_json else answer.read()


def get(node: Node, path: str, login: str = "guest:guest", **headers: str) -> tuple[int, Any]:
    with closing(HTTPConnection(node.address("amqp_monitor"), timeout=PATIENCE)) as http:
        return ask(http, path, login, **headers)


def names(items: Any) -> list[str]:
    return sorted(item["name"] for item in items)


def test_a_queue_is_counted_under_its_own_name(node: Node) -> None:
    odd = ['a/b "ä"\t%', "celery@" + "x" * 248, "jobs._p1"]
    node.adminctl("stream", "ensure", "native")
    node.adminctl("group", "ensure", "native", "queue")
    with channel_of(node) as channel:
        channel.basic_qos(prefetch_count=2)
        for name in odd:
            channel.queue_declare(name, durable=True)
            for _ in range(5):
                channel.basic_publish("", name, b"x")
            channel.basic_consume(name, lambda *_: None)
            path = f"queues/%2F/{quote(name, safe='')}?{QUICK}"
            wait_for(lambda: [get(node, path)[1][key] for key in COUNTS] == [5, 3, 2, 1])
    for path in "queues", "queues//", "queues/%2f", "queues/default":
        assert names(get(node, f"{path}?{QUICK}")[1]) == odd
    for path in "queues/%2F/native", "queues/%2F/A", "queues/other/jobs._p1", "overview":
        assert get(node, path)[0] == 404
    assert get(node, "queues/other") == (200, [])


def test_rates_are_measured_during_the_request(node: Node) -> None:
    with channel_of(node, "rates") as channel, ThreadPoolExecutor() as pool:
        for name in "busy", "growing", "idle":
            channel.queue_declare(name)
            channel.basic_publish("", name, b"x")
        answer = pool.submit(get, node, "queues/rates")
        while not answer.done():
            channel.basic_publish("", "busy", b"x")
            channel.basic_publish("", "growing", b"x")
            channel.basic_get("busy", auto_ack=True)
            channel.connection.sleep(0.02)
    rising = [
        [item["message_stats"][f"{way}_details"]["rate"] > 0 for way in ("publish", "deliver_get")]
        for item in answer.result()[1]
    ]
    assert rising == [[True, True], [True, False], [False, False]]


def test_queues_are_chosen_by_a_part_of_their_names_and_come_in_pages(node: Node) -> None:
    def page(query: str) -> tuple[list[str], int]:
        status, answer = get(node, f"queues/pages?pagination=false&{QUICK}&{query}")
        assert status == 200, answer
        return names(answer["items"]), answer["page_count"]

    with channel_of(node, "pages") as channel:
        for name in "a.mail", "a-mail", "b", "c.Mail.1", "mail@x":
            channel.queue_declare(name)
    node.adminctl("-N", "pages", "group", "ensure", "b", "queue2")
    assert page("page=1&name=.mail") == (["a.mail", "c.Mail.1"], 1)
    assert page("page=1&use_regex=true&name=%5Email|%5Cd%24") == (["c.Mail.1", "mail@x"], 1)
    assert page("page=1&use_regex=true&name=none") == ([], 0)
    assert page("page=2&page_size=3") == (["b", "c.Mail.1"], 2)
    wrong = "0", "2", "x", "1&page_size=0", "1&page_size=501", "1&use_regex=true&name=("
    for query in *wrong, "1&name=" + "x" * 1025:
        assert get(node, f"queues/pages?page={query}")[0] == 400, query


def test_each_request_has_its_own_login_and_sees_only_its_queues(node: Node) -> None:
    with channel_of(node, "shop") as channel:
        channel.queue_declare("mail")
        channel.queue_declare("secret")
    rule = "allow consume stream:mail"
    bind = "user", "bind", "--secret-file=-", "keda"
    url = node.adminctl("-N", "shop", "user", "add", "keda", "--rule", rule)
    token = url.partition("//")[2].partition("@")[0]
    node.adminctl(*bind, "password:scaler", stdin="a long:password\n")
    with closing(HTTPConnection(node.address("amqp_monitor"), timeout=PATIENCE)) as http:
        for login in "scaler:a long:password", f"any:{token}":
            assert names(ask(http, f"queues/shop?{QUICK}", "guest:guest")[1]) == ["mail", "secret"]
            assert names(ask(http, f"queues/%2F?{QUICK}", login)[1]) == ["mail"]
            assert ask(http, "queues/shop/secret", login)[0] == 404
            assert ask(http, "queues/default", login)[0] == 401
    for login in "scaler:wrong", "guest:wrong", ":":
        assert get(node, "queues", login)[0] == 401
    assert get(node, "queues", Via="1.1 proxy")[0] == 401
    assert get(node, "queues", Origin="https://site.example")[0] == 403
    node.adminctl(*bind, "password:guest", stdin="another password\n")
    assert get(node, "queues")[0] == 401
    node.adminctl("user", "unbind", "keda", "password:guest")


def test_an_unknown_count_is_an_error(node: Node) -> None:
    with channel_of(node, "hung") as channel:
        channel.queue_declare("jobs", durable=True)
    for check in "alarms", "local-alarms", "virtual-hosts", "ready-to-serve-clients":
        assert get(node, f"health/checks/{check}") == (200, {"status": "ok"})
    node.kill("logd", signal.SIGSTOP)
    try:
        with ThreadPoolExecutor() as pool:
            paths = "queues/hung", "queues/hung/jobs", "queues/hung?page=1"
            assert list(pool.map(lambda path: get(node, path)[0], paths)) == [503] * 3
    finally:
        node.kill("logd", signal.SIGCONT)


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
