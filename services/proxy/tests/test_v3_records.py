"""Single records, streams and batches in v3."""

import json
from contextlib import closing
from datetime import datetime
from http.client import HTTPConnection

import pytest

from api import b64, column, ok, refusal
from waiting import PATIENCE_SECONDS

BAD = {"value": {"type": "BINARY", "data": "?!"}}


def text(data):
    return {"value": {"type": "STRING", "data": data}}


@pytest.fixture
def path(api, topic):
    return f"{api.v3}/topics/{topic}/records"


def test_a_record_with_its_partition_time_and_headers(api, kafka):
    topic = api.new_topic(2, {"retention.ms": "-1"})
    given = {
        "partition_id": 1,
        "timestamp": "2024-01-01T01:00:00.250+01:00",
        "headers": [{"name": "h", "value": b64(b"1")}],
    }
    receipt = ok(api.post(f"{api.v3}/topics/{topic}/records", given | text("a")))
    assert receipt["timestamp"] == "2024-01-01T00:00:00.250Z"
    [record] = kafka.stored(topic, 1)
    assert (record.value(), record.headers(), record.timestamp()[1]) == (b"a", [("h", b"1")], 1704067200250)


def test_a_receipt_has_the_time_that_the_broker_has_set(api, kafka):
    topic = api.new_topic(settings={"message.timestamp.type": "LogAppendTime"})
    receipt = ok(api.post(f"{api.v3}/topics/{topic}/records", {"timestamp": "2020-01-01T00:00:00Z"}))
    [record] = kafka.stored(topic)
    assert round(datetime.fromisoformat(receipt["timestamp"]).timestamp() * 1000) == record.timestamp()[1]


def test_a_schema_by_its_text_id_version_or_subject(api, topic, path):
    def receipt(**choice):
        return ok(api.post(path, {"value": {"data": {"x": 1}, **choice}}))["value"]

    schema = '{"type": "record", "name": "shop.Item", "fields": [{"name": "x", "type": "int"}]}'
    first = receipt(type="AVRO", schema=schema)
    assert (first["subject"], first["schema_version"], first["size"]) == (f"{topic}-value", 1, 6)
    assert receipt() == receipt(schema_version=1) == receipt(schema_id=first["schema_id"]) == first
    named = receipt(type="AVRO", schema=schema, subject_name_strategy="TOPIC_RECORD_NAME")
    assert named["subject"] == f"{topic}-shop.Item"


def test_a_stream_is_answered_while_it_is_open(api, kafka, topic, path):
    def send(piece):
        connection.send(b"%x\r\n%s\r\n" % (len(piece), piece.encode()))

    with closing(HTTPConnection(api.url.removeprefix("http://"), timeout=PATIENCE_SECONDS)) as connection:
        connection.putrequest("POST", path)
        connection.putheader("Content-Type", "application/json")
        connection.putheader("Transfer-Encoding", "chunked")
        connection.endheaders()
        send(json.dumps(text("a")))
        response = connection.getresponse()
        assert json.loads(response.readline())["offset"] == 0

        last = json.dumps(text('}"'))
        send(json.dumps(BAD) + "\n" + last[:-4])
        assert json.loads(response.readline())["error_code"] == 400
        send(last[-4:])
        assert json.loads(response.readline())["offset"] == 1
        send("")
        assert response.read() == b""
    assert kafka.values(topic) == [b"a", b'}"']


@pytest.mark.parametrize("framing", [iter, b"".join], ids=["chunked", "whole"])
def test_a_stream_keeps_its_order_and_reports_a_torn_end(api, kafka, topic, path, framing):
    pieces = [json.dumps(text(str(number))).encode() for number in range(1000)]
    *receipts, torn = map(json.loads, api.post(path, framing([*pieces, b'{"value":'])).text.splitlines())
    assert column(receipts, "offset") == list(map(int, kafka.values(topic))) == list(range(1000))
    assert torn["error_code"] == 400


def test_a_batch_has_an_outcome_for_each_entry(api, kafka, topic, path):
    entries = [{"id": "a", **text("a")}, {"id": "b", **BAD}, {"id": "c", "partition_id": 9}, {"id": "d", **text("d")}]
    outcomes = ok(api.post(f"{path}:batch", {"entries": entries}), 207)
    assert {one["id"]: one["offset"] for one in outcomes["successes"]} == {"a": 0, "d": 1}
    assert {one["id"]: one["error_code"] for one in outcomes["failures"]} == {"b": 400, "c": 40402}
    for invalid in [[], entries * 2, [text("no id")]]:
        assert refusal(api.post(f"{path}:batch", {"entries": invalid})) == 42208
    assert kafka.values(topic) == [b"a", b"d"]
