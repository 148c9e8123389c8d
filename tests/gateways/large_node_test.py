"""A node with the manual's budgets for a large machine works, within the manual's unit limits."""

import re
from pathlib import Path
from random import Random

from gateway_node import HERE, SEED, Node, main
from kafka_batches import CODECS, Record, batches_in, compressed, noise
from kafka_forms_test import BEGIN_MS, fetch, java, set_store

PAGE = (HERE.parents[1] / "docs/operate/sizing.md").read_text()
DAEMONS = {"logd@0": "logd", "frontd@0": "frontd", "gateway": "frontd-15", "raftd@0": "raftd"}


def test_the_budgets_of_the_manual_fit_its_limits(_: Node) -> None:
    node, dice = Node(), Random(SEED)
    (node.dir / "etc").mkdir()
    files = dict(re.findall(r"```conf\n# (\S+)\n(.*?)```", PAGE, re.S))
    for name in "logd.conf", "frontd.conf":
        (node.dir / "etc" / name).write_text(files[name])
    records = [Record(BEGIN_MS, None, noise(dice, 300).encode() * 3) for _at in range(100)]
    batches = [compressed(codec, records) for codec in CODECS] * 40
    with node:
        node.adminctl("stream", "ensure", "t")
        client = java(node)
        assert all(client.produce("t", batch)[0] == 0 for batch in batches)
        set_store(node)
        node.adminctl("store", "ship", "--wait")  # which seals them
        fetched = batches_in(b"".join(fetch(client, "t", 0)))
        assert sum(each.last_offset_delta + 1 for each in fetched) == len(batches) * len(records)
        for unit, daemon in DAEMONS.items():
            (row,) = re.findall(rf"`railgun-{unit}` \| (\d+)G \| (\d+) \| (\d+) ", PAGE)
            process = Path(f"/proc/{node.pid(daemon)}")
            peak_kib = int(re.findall(r"VmHWM:\s*(\d+)", (process / "status").read_text())[0])
            used = peak_kib >> 20, *(len([*(process / d).iterdir()]) for d in ("task", "fd"))
            assert all(each < int(limit) for each, limit in zip(used, row)), (unit, used)


if __name__ == "__main__":
    main(globals())
