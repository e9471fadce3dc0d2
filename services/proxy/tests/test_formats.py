"""Each format's stored bytes, as other libraries read and write them."""

import io
import json
import struct
from datetime import UTC, date, datetime
from decimal import Decimal

import fastavro
import pytest
from google.protobuf import json_format
from google.protobuf.type_pb2 import Field

from api import b64, column, media, ok, refusal

POINT = {"type": "record", "name": "Point", "fields": [{"name": "x", "type": "double"}]}
# Each field's type, its value in Avro's JSON, and its value in Python.
AVRO_FIELDS = {
    "id": ("long", 2**63 - 1, 2**63 - 1),
    "absent": (["null", "string"], None, None),
    "text": (["bytes", "string"], {"string": "grüß"}, "grüß"),
    "blob": (["string", "bytes"], {"bytes": "abcd"}, b"abcd"),
    "point": (["null", POINT], {"shop.Point": {"x": 1.5}}, {"x": 1.5}),
    "digest": ({"type": "fixed", "name": "Digest", "size": 2}, "\x00\xff", b"\x00\xff"),
    "size": ({"type": "enum", "name": "Size", "symbols": ["S", "L"]}, "L", "L"),
    "list": (["null", {"type": "array", "items": ["null", "int"]}], {"array": [None, {"int": 1}]}, [None, 1]),
    "flags": ({"type": "map", "values": "boolean"}, {"paid": True}, {"paid": True}),
    "day": (["null", {"type": "int", "logicalType": "date"}], {"int": 1}, date(1970, 1, 2)),
    "time": ({"type": "long", "logicalType": "timestamp-millis"}, 1704067200000, datetime(2024, 1, 1, tzinfo=UTC)),
    "price": ({"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}, "\x04\xe2", Decimal("12.50")),
}
# A part of google.protobuf.Field, whose class comes with the library.
PROTOBUF = """
syntax = "proto3";
message Field {
  enum Kind { TYPE_UNKNOWN = 0; TYPE_DOUBLE = 1; }
  Kind kind = 1;
  int32 number = 3;
  string type_url = 6;
  bool packed = 8;
  repeated Option options = 9;
}
message Option { string name = 1; }
"""


def framed(schema_id, payload):
    return struct.pack(">bi", 0, schema_id) + payload


def delivered(api, topic, form, count=1):
    with api.instance(topic, {"format": form}) as instance:
        return instance.take(count)


@pytest.mark.parametrize(
    ("form", "value", "stored"),
    [
        ("binary", "AP/+", b"\0\xff\xfe"),
        ("string", 'grüß "\n', 'grüß "\n'.encode()),
        ("json", {"z": [1, None], "a": 'b " c'}, rb'{"z":[1,null],"a":"b \" c"}'),
    ],
    ids=["binary", "string", "json"],
)
def test_formats_without_a_schema(api, kafka, topic, form, value, stored):
    ok(api.produce(topic, {"key": value, "value": value}, form=form))
    assert [(record.key(), record.value()) for record in kafka.stored(topic)] == [(stored, stored)]
    assert delivered(api, topic, form) == [{"topic": topic, "partition": 0, "offset": 0, "key": value, "value": value}]


def test_numbers_keep_their_digits(api, kafka, topic):
    numbers = b"[12345678901234567.891,12.50,1e400]"
    ok(api.post(f"/topics/{topic}", b'{"records": [{"value": %s}]}' % numbers, {"Content-Type": media("json")}))
    assert kafka.values(topic) == [numbers]
    with api.instance(topic) as instance:
        assert numbers in instance.poll().content


def test_avro(api, nodes, kafka, topic):
    fields = [{"name": name, "type": kind} for name, (kind, _, _) in AVRO_FIELDS.items()]
    schema = {"type": "record", "name": "Order", "namespace": "shop", "fields": fields}
    value = {name: text for name, (_, text, _) in AVRO_FIELDS.items()}
    expected = io.BytesIO()
    fastavro.schemaless_writer(expected, schema, {name: native for name, (_, _, native) in AVRO_FIELDS.items()})

    record = {"key": 3, "value": value}
    ids = ok(api.produce(topic, record, form="avro", key_schema='"int"', value_schema=json.dumps(schema)))
    del ids["offsets"]
    ok(api.produce(topic, record, form="avro", **ids))

    pair = (framed(ids["key_schema_id"], b"\x06"), framed(ids["value_schema_id"], expected.getvalue()))
    assert [(one.key(), one.value()) for one in kafka.stored(topic)] == [pair] * 2
    assert [(one["key"], one["value"]) for one in delivered(api, topic, "avro", 2)] == [(3, value)] * 2
    assert ok(nodes[0].registry.get(f"/subjects/{topic}-value/versions/1"))["id"] == ids["value_schema_id"]


def test_protobuf(api, kafka, topic):
    value = {"kind": "TYPE_DOUBLE", "number": -7, "typeUrl": "grüß", "options": [{"name": "a"}]}
    schema_id = ok(api.produce(topic, {"value": value}, form="protobuf", value_schema=PROTOBUF))["value_schema_id"]
    first_message = b"\0"
    expected = json_format.ParseDict(value, Field()).SerializeToString()
    assert kafka.values(topic) == [framed(schema_id, first_message + expected)]
    assert column(delivered(api, topic, "protobuf"), "value") == [value | {"packed": False}]


def test_protobuf_shows_long_numbers_as_strings_and_bytes_in_base64(api, topic):
    schema = 'syntax = "proto3"; message Order { int64 order_id = 1; bytes blob = 2; }'
    ok(api.produce(topic, {"value": {"order_id": 2**63 - 1, "blob": "/w=="}}, form="protobuf", value_schema=schema))
    assert column(delivered(api, topic, "protobuf"), "value") == [{"orderId": str(2**63 - 1), "blob": "/w=="}]


def test_json_schema(api, kafka, topic):
    fields = {"form": "jsonschema", "value_schema": '{"type": "object", "required": ["id"]}'}
    assert refusal(api.produce(topic, {"value": {}}, **fields)) == 400
    schema_id = ok(api.produce(topic, {"value": {"z": 1, "id": 3}}, **fields))["value_schema_id"]
    assert kafka.values(topic) == [framed(schema_id, b'{"z":1,"id":3}')]
    assert column(delivered(api, topic, "jsonschema"), "value") == [{"z": 1, "id": 3}]


def test_a_schema_that_is_missing_or_not_met_stores_nothing(api, kafka, topic):
    good = {"value": {"int": 1}}
    union = '["int", "bytes"]'
    assert refusal(api.produce(topic, good, form="avro")) == 42202
    assert refusal(api.produce(topic, {"key": 1}, form="avro")) == 42201
    assert refusal(api.produce(topic, good, form="avro", value_schema="{")) == 42205
    for bad in [1, {"long": 1}, {"int": 2**31}, {"bytes": "€"}]:
        assert refusal(api.produce(topic, good, {"value": bad}, form="avro", value_schema=union)) == 400
    assert refusal(api.produce(topic, {"value": True}, form="avro", value_schema='"boolean"')) == 42207
    assert refusal(api.produce(topic, good, form="avro", value_schema_id=999_999)) == 42207
    assert kafka.values(topic) == []


@pytest.mark.parametrize(
    ("form", "schema", "value"),
    [
        ("avro", '"long"', 3.0),
        ("jsonschema", '{"type": "integer"}', 3.0),
        ("protobuf", 'syntax = "proto3"; message Stock { int64 count = 1; }', {"count": 3.0}),
    ],
    ids=["avro", "jsonschema", "protobuf"],
)
def test_null_is_stored_only_on_purpose(api, kafka, topic, form, schema, value):
    both = {"form": form, "key_schema": schema, "value_schema": schema}
    whole = {"key": value, "value": value}
    ok(api.produce(topic, whole, **both))
    for bad in [{"key": value}, {"key": value, "value": None}, {"value": value}]:
        assert refusal(api.produce(topic, whole, bad, **both)) == 400
    v3 = f"{api.v3}/topics/{topic}/records"
    for bad in [{}, {"data": None}, {"type": form.upper(), "schema": schema}]:
        assert ok(api.post(v3, {"key": {"data": value}, "value": bad}))["error_code"] == 400
    assert len(kafka.values(topic)) == 1

    ok(api.produce(topic, {"key": value}, form=form, key_schema=schema))
    assert ok(api.post(v3, {"key": {"data": value}}))["error_code"] == 200
    assert kafka.values(topic)[1:] == [None, None]


def test_null_under_a_schema_that_allows_it_is_a_tombstone(api, kafka):
    for form, schema in [("avro", '["null", "long"]'), ("jsonschema", '{"type": ["null", "integer"]}')]:
        topic = api.new_topic()
        ok(api.produce(topic, {"value": None}, {}, form=form, value_schema=schema))
        assert kafka.values(topic) == [None, None]


def test_a_record_that_is_not_json_holds_up_no_other(api, kafka, topic):
    kafka.store(topic, b"1", b"not JSON", b'"\xff"', b"4")
    records = delivered(api, topic, "json", 4)
    assert column(records, "value") == [1, {"@bytes": b64(b"not JSON")}, {"@bytes": b64(b'"\xff"')}, 4]
    assert ["error" in record for record in records] == [False, True, True, False]


def test_a_record_that_is_not_avro_holds_up_no_other(api, kafka, topic):
    schema_id = ok(api.produce(topic, {"value": "a"}, form="avro", value_schema='"string"'))["value_schema_id"]
    unreadable = [b"plain", framed(999_999, b"\x02a"), framed(schema_id, b"\x7ecut")]
    kafka.store(topic, *unreadable, framed(schema_id, b"\x02z"))
    values = column(delivered(api, topic, "avro", 5), "value")
    assert values == ["a", *({"@bytes": b64(value)} for value in unreadable), "z"]
