"""A key can have records in several partitions of a topic. The newest record counts."""

import itertools
import json

from gateway_node import Node, main
from mirror_sites import Site


def put(site: Site, partition: int, key: str, value: str) -> None:
    site.do(f"pub t {value} --key {key} --partition {partition}")


def test_an_import_keeps_the_newest_value_of_each_key(node: Node) -> None:
    site = Site(node, "moved")
    site.do("stream ensure t --partitions 3")
    for partition, value in (1, "1"), (0, "2"), (2, "3"), (0, "4"):
        put(site, partition, "k", value)
    put(site, 0, "up", "old")
    put(site, 2, "up", "new")
    lines = site.do("stream export t")
    for name, options in ("topic", "--partitions 3"), ("plain", ""), ("table", "--table"):
        site.do(f"stream ensure {name} {options}")
        site.do(f"stream import {name}", lines)
        assert (site.do(f"get {name} k"), site.do(f"get {name} up")) == ("4\n", "new\n"), name
    assert site.do("read plain --key k").split() == ["1", "2", "3", "4"]
    assert "has 6 records" in site.error("stream import topic", lines)


def test_a_large_export_has_each_record_once_and_long_runs(node: Node) -> None:
    site = Site(node, "large")
    site.do("stream ensure t --partitions 2")
    put(site, 1, "k", "old")
    for turn in range(4):
        lines = "".join(f"{turn}.{i}:{'x' * 1000}\n" for i in range(10_000))
        site.do("pub t -K :", lines)
    put(site, 0, "k", "new")
    records = [json.loads(line) for line in site.do("stream export t").splitlines()]
    assert len(records) == 40_002
    for partition in 0, 1:
        offsets = [each["offset"] for each in records if each["partition"] == partition]
        assert offsets == list(range(1, len(offsets) + 1))
    assert [each["payload"] for each in records if each["key"] == "k"] == ["old", "new"]
    assert len(list(itertools.groupby(each["partition"] for each in records))) <= 6


def test_last_per_key_shows_no_superseded_value(node: Node) -> None:
    site = Site(node, "last")
    site.do("stream ensure t --partitions 2")
    for partition, key, value in (1, "a", "old"), (0, "a", "new"), (0, "b", "old"), (1, "b", "new"):
        put(site, partition, key, value)
    for options in "", "--follow -n 2":
        assert site.do(f"read t --last-per-key -f %k=%p, {options}") == "a=new,b=new,"
    assert site.do("read t --last-per-key --key a") == "new\n"
    assert site.do("read t --last-per-key --key a --partition 1") == "old\n"


if __name__ == "__main__":
    main(globals())
