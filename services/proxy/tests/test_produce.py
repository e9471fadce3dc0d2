"""Producing in v2."""

from concurrent.futures import ThreadPoolExecutor

from api import b64, column, media, ok, refusal, unique
from waiting import PATIENCE_SECONDS


def test_a_missing_topic_is_created(api, kafka):
    topic = unique()
    assert ok(api.produce(topic, {"value": 1})) == {
        "offsets": [{"partition": 0, "offset": 0, "error_code": None, "error": None}],
        "key_schema_id": None,
        "value_schema_id": None,
    }
    assert kafka.values(topic) == [b"1"]


def test_the_producer_is_idempotent(api, kafka, topic):
    api.fill(topic, [1])
    assert kafka.producer_id(topic) >= 0
    plain = api.new_topic()
    kafka.store(plain, b"1")
    assert kafka.producer_id(plain) == -1


def test_keys_go_where_javas_partitioner_puts_them(api, kafka):
    topic = api.new_topic(5)
    keys = [f"key-{number}" for number in range(30)]
    outcomes = ok(api.produce(topic, *({"key": key} for key in keys), form="string"))["offsets"]

    sent = []
    producer = kafka.producer({"partitioner": "murmur2"})
    for key in keys:
        producer.produce(topic, key=key, on_delivery=lambda _, record: sent.append(record))
    producer.flush(PATIENCE_SECONDS)
    expected = {record.key().decode(): record.partition() for record in sent}
    assert column(outcomes, "partition") == [expected[key] for key in keys]


def test_headers_and_tombstones(api, kafka, topic):
    headers = [{"key": "trace", "value": b64(b"\xff")}, {"key": "trace", "value": None}]
    ok(api.produce(topic, {"key": "ann", "value": None, "headers": headers}))
    [record] = kafka.stored(topic)
    assert (record.key(), record.value(), record.headers()) == (b'"ann"', None, [("trace", b"\xff"), ("trace", None)])
    with api.instance(topic) as instance:
        assert column(instance.take(1), "headers") == [headers]


def test_a_bad_request_stores_nothing(api, kafka, topic):
    path = f"/topics/{topic}"
    good = {"value": "AA=="}
    assert refusal(api.produce(topic)) == 422
    assert refusal(api.produce(topic, good, {"valeu": 1})) == 422
    assert refusal(api.produce(topic, good, {"value": "?!"}, form="binary")) == 400
    assert refusal(api.produce(topic, good, {"value": 1}, form="string")) == 400
    assert refusal(api.produce(topic, good, {"partition": 1})) == 40402
    assert refusal(api.produce(f"{topic}/partitions/1", good)) == 40402
    assert refusal(api.post(path, {"records": [good]}, {"Content-Type": "application/json"})) == 415
    for broken in [b'{"records": [{"value": 1},', b'{"records": [{"value": "\xff"}]}', b"[" * 100_000]:
        assert refusal(api.post(path, broken, {"Content-Type": media("json")})) == 400
    assert kafka.values(topic) == []


def test_an_illegal_or_internal_topic_is_the_clients_fault(api):
    for name in ["no spaces", "__consumer_offsets"]:
        assert refusal(api.produce(name, {"value": 1})) == 42206


def test_a_record_that_is_too_large_fails_alone(api, kafka):
    topic = api.new_topic(settings={"max.message.bytes": "1000"})
    outcomes = ok(api.produce(topic, {"value": 1}, {"value": "x" * 2000}, {"value": 3}))["offsets"]
    assert column(outcomes, "error_code") == [None, 50002, None]
    assert kafka.values(topic) == [b"1", b"3"]


def test_a_record_without_a_key_fails_alone_among_concurrent_requests(nodes, kafka):
    api = nodes[0].api
    topic = api.new_topic(settings={"cleanup.policy": "compact"})
    records = [{"key": number if number % 7 else None, "value": number} for number in range(120)]
    with ThreadPoolExecutor(24) as pool:
        responses = list(pool.map(lambda record: api.produce(topic, record), records))

    assert [response.status_code for response in responses] == [200 if record["key"] else 400 for record in records]
    promised = {
        ok(response)["offsets"][0]["offset"]: number for number, response in enumerate(responses) if response.ok
    }
    assert {record.offset(): int(record.value()) for record in kafka.stored(topic)} == promised
    assert column(ok(api.produce(topic, *records[6:9]))["offsets"], "error_code") == [None, 50002, None]


def test_many_refused_records_are_no_passing_failure(api):
    topic = api.new_topic(settings={"cleanup.policy": "compact"})
    assert refusal(api.produce(topic, *[{"value": 1}] * 50_000)) == 40002


def test_a_topic_that_grows_or_is_created_again(nodes, kafka, topic):
    api = nodes[0].api
    path = f"{api.v3}/topics/{topic}"
    api.fill(topic, [1])
    ok(api.call("PATCH", path, {"partitions_count": 2}))
    assert column(ok(api.produce(f"{topic}/partitions/1", {"value": 2}))["offsets"], "partition") == [1]

    ok(api.delete(path), 204)
    api.new_topic(2, name=topic)
    api.fill(topic, [3])
    assert kafka.values(topic) == [b"3"]
