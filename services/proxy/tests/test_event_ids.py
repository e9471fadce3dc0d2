"""The size of events' ids, and streams that resume from them. `-s` prints the manual's table of sizes."""

import json
import random
import zlib
from contextlib import closing
from http.client import HTTPConnection

import pytest

from api import column, ok
from nodes import single
from waiting import PATIENCE_SECONDS

RECORDS = 3000
# Its line has about 320 bytes.
VALUE = "x" * 235


@pytest.fixture(scope="module")
def node():
    with single("127.0.11.1", {}) as node:
        yield node


def filled_topic(api, partitions, count):
    """Its records lie in random partitions. Each has its number as its key."""
    draw = random.Random(7).randrange
    topic = api.new_topic(partitions)
    records = [{"key": number, "value": VALUE, "partition": draw(partitions)} for number in range(count)]
    assert not any(column(ok(api.produce(topic, *records))["offsets"], "error"))
    return topic


def read(node, topic, count, encoding):
    """The first events, and the bytes that each has taken on the wire."""
    with closing(HTTPConnection(node.host, 8082, timeout=PATIENCE_SECONDS)) as connection:
        connection.request("GET", f"/topics/{topic}/events?from=earliest", headers={"Accept-Encoding": encoding})
        response = connection.getresponse()
        is_gzipped = response.headers["Content-Encoding"] == "gzip"
        decode = zlib.decompressobj(wbits=31).decompress if is_gzipped else bytes
        text, size = bytearray(), 0
        while text.count(b"}\n\n") < count:
            piece = response.read1(1 << 20)
            assert piece, text[-500:]
            text += decode(piece)
            size += len(piece)
    blocks = [block.splitlines() for block in text.decode().split("\n\n") if "\ndata: " in block]
    return [dict(line.split(": ", 1) for line in block) for block in blocks], size // count


@pytest.mark.parametrize(("partitions", "id_bytes_max"), [(1, 20), (12, 40), (200, 250), (1000, 800)])
def test_ids_are_short_and_each_resumes_exactly(node, partitions, id_bytes_max):
    topic = filled_topic(node.api, partitions, RECORDS)
    plain, plain_bytes = read(node, topic, RECORDS, "identity")
    gzipped, gzipped_bytes = read(node, topic, RECORDS, "gzip, deflate")
    data_bytes = sum(map(len, column(plain, "data"))) // RECORDS
    print(f"\n{partitions} partitions: {data_bytes} bytes of data, {plain_bytes} in all, {gzipped_bytes} with gzip")
    assert sum(map(len, column(plain, "id"))) / RECORDS <= id_bytes_max
    assert gzipped_bytes <= data_bytes + 100

    for events, cut in [(plain, RECORDS // 2), (gzipped, RECORDS - 7)]:
        keys = [json.loads(event["data"])["key"] for event in events[:cut]]
        with node.api.events(topic, last_id=events[cut - 1]["id"]) as rest:
            keys += [rest.next()["key"] for _ in range(RECORDS - cut)]
        assert sorted(keys) == list(range(RECORDS))


def test_a_stream_resumes_after_every_event_and_after_a_restart(node):
    count = 60
    topic = filled_topic(node.api, 40, count)
    keys = []
    last_id = None
    for number in range(count):
        if number == count // 2:
            with node.killed():
                pass
        with node.api.events(topic, "from=earliest", last_id) as events:
            keys.append(events.next()["key"])
        last_id = events.last_id
    assert sorted(keys) == list(range(count))


def test_an_id_that_lists_all_partitions_resumes(node):
    topic = node.api.new_topic(40)
    node.api.fill(topic, range(80), partitions=40)
    with node.api.events(topic) as events:
        listed = events.last_id[:8] + ":" + ",".join(["2.0"] * 38 + ["1.0", "0"])
    with node.api.events(topic, last_id=listed) as events:
        assert sorted(events.values(3)) == [39, 78, 79]


def test_a_gzipped_stream_ends_with_its_error_and_its_checksum(node):
    topic = filled_topic(node.api, 40, 10)
    with node.api.events(topic, "from=earliest") as events:
        events.values(10)
        last_id = events.last_id
        ok(node.api.delete(f"{node.api.v3}/topics/{topic}"), 204)
        assert events.next("error")["error_code"] == 40403
        assert events.last_id == last_id
        assert not any(events.lines)
