"""railgun.HeaderMap."""
import pytest

from railgun import HeaderMap, Stream

PAIRS = [("Traceparent", b"old"), ("tag", b"1"), ("blob", b"\xff\0"), ("tag", "ä".encode())]


def test_a_header_map_has_texts_and_ignores_case() -> None:
    headers = HeaderMap(PAIRS)
    assert (headers.get("traceparent"), headers["TAG"], headers.get("none")) == ("old", "ä", None)
    assert list(headers) == ["Traceparent", "tag", "blob"] and len(headers) == 3
    del headers["Tag"]
    assert headers.multi_items() == [PAIRS[0], PAIRS[2]]
    with pytest.raises(KeyError):
        del headers["tag"]
    assert HeaderMap(dict(headers)).multi_items() == HeaderMap(headers).multi_items()


def test_a_header_map_is_sent_with_all_that_was_not_replaced(stream: Stream) -> None:
    headers = HeaderMap(PAIRS)
    headers["traceparent"] = "new"
    stream.publish("x", headers=headers)
    assert next(iter(stream.read())).headers == [*PAIRS[1:], ("traceparent", b"new")]
