"""Real producers and consumers, and the data that several tests share."""

import json
import socket
import struct
import threading
from contextlib import contextmanager

from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition

from cluster import BOOTSTRAP, PATIENCE_SECONDS, thalweg

# Neither number fits a double.
ORDER = '{"id":9007199254740993,"price":12345678901234567890.10,"at":"2026-01-31T13:45:00.123Z","note":"007"}'
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 24, "scale": 2}
FIELDS = [
    {"name": "id", "type": "long"},
    {"name": "price", "type": PRICE},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "note", "type": "string"},
]
PROTO = """syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
message Order { int64 id = 1; confluent.type.Decimal price = 2; google.protobuf.Timestamp at = 3; string note = 4; }"""
MARKUP = "<img src=x onerror=alert(1)></td></textarea>\"'><script>alert(2)</script>&amp;"


def avro(*more):
    return json.dumps({"type": "record", "name": "Order", "fields": [*FIELDS, *more]})


def with_schema(topic, kind, text):
    thalweg(f"topic create {topic}")
    thalweg(f"schema register {topic}-value - --type {kind}", given=text)


def producer(**settings):
    return Producer({"bootstrap.servers": BOOTSTRAP, "queue.buffering.max.messages": 2_000_000} | settings)


def fill(topic, partitions, records, options=""):
    """Creates a topic. Each record is the arguments of `produce`."""
    thalweg(f"topic create {topic} -p {partitions} {options}")
    write(topic, records)


def write(topic, records):
    errors, client = [], producer(**{"delivery.report.only.error": True, "enable.idempotence": True})
    for record in records:
        client.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
    assert client.flush(PATIENCE_SECONDS) == 0 and not errors, errors


def read(topic):
    """All records, as the command line prints them."""
    records = [json.loads(line) for line in thalweg(f"consume {topic} -e --json").splitlines()]
    return sorted(records, key=lambda record: (record["partition"], record["offset"]))


def commit(group, topic, offsets):
    client = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": group})
    client.commit(offsets=[TopicPartition(topic, *pair) for pair in enumerate(offsets)], asynchronous=False)
    client.close()


@contextmanager
def repeating(step):
    """Runs a step again and again, on a thread."""
    ended = threading.Event()

    def run():
        while not ended.wait(0.1):
            step()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join(PATIENCE_SECONDS)


@contextmanager
def consuming(group, topic, handles=lambda _: True, **settings):
    """A member that commits the records which it handles."""
    own = {"group.id": group, "client.id": "worker", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    client = Consumer({"bootstrap.servers": BOOTSTRAP} | own | settings)
    client.subscribe([topic])

    def step():
        newest = {it.partition(): it for it in client.consume(10_000, 0.1) if not it.error() and handles(it)}
        for record in newest.values():
            client.commit(record)

    with repeating(step):
        yield
    client.close()


@contextmanager
def sharing(group, topic):
    client = ShareConsumer({"bootstrap.servers": BOOTSTRAP, "group.id": group, "client.id": "worker"})
    client.subscribe([topic])
    with repeating(lambda: client.poll(0.1)):
        yield
    client.close()


def compact(text):
    return bytes([len(text) + 1]) + text.encode()


def join_streams_group(port, group, topic):
    """Sends StreamsGroupHeartbeat 0, which only Java's client has. Returns the error code."""
    topology = b"\1" + bytes(4) + b"\2" + compact("0") + b"\2" + compact(topic) + b"\1" * 5 + b"\0\0"
    member = compact(group) + compact("member-1") + bytes(10) + struct.pack(">i", 60_000)
    body = member + topology + b"\1\1\1" + compact("process") + b"\xff" + bytes(5)
    request = struct.pack(">hhih", 88, 0, 1, 6) + b"worker\0" + body
    with socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return struct.unpack(">13xh", connection.makefile("rb").read(15))[0]


@contextmanager
def streaming(group, topic):
    with repeating(lambda: [join_streams_group(port, group, topic) for port in (19091, 19092, 19093)]):
        yield
