"""Producers and consumers, on librdkafka."""

import socket
import struct
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import cycle
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from .cluster import BOOTSTRAP
from .support import PATIENCE_SECONDS, repeating

ALTER_CLIENT_QUOTAS = 49


def properties(client_id: str, **more: object) -> dict[str, Any]:
    """Underscores in the names of `more` stand for dots."""
    common = {"bootstrap.servers": BOOTSTRAP, "client.id": client_id, "log_level": 0, "reconnect.backoff.max.ms": 500}
    return common | {key.replace("_", "."): value for key, value in more.items()}


def create_topic(name: str, replicas: list[list[int]], settings: dict[str, str] | None = None) -> None:
    """`replicas` has the nodes of each partition, its leader first."""
    admin = AdminClient(properties("admin"))
    topic = NewTopic(name, len(replicas), replica_assignment=replicas, config=settings or {})
    admin.create_topics([topic])[name].result(PATIENCE_SECONDS)


@contextmanager
def producing(client_id: str, topic: str, per_second: int, partitions: int = 1, **more: object) -> Iterator[None]:
    """Writes records of 1 kB to the partitions in turn, whether or not they are accepted."""
    producer = Producer(properties(client_id, message_timeout_ms=10_000, **more))
    turns = cycle(range(partitions))

    def send() -> None:
        producer.produce(topic, bytes(1000), partition=next(turns))
        producer.poll(0)

    with repeating(send, 1 / per_second):
        yield
    producer.purge()


def member(group: str, **more: object) -> closing[Consumer]:
    return closing(Consumer(properties(group, group_id=group, auto_offset_reset="earliest", **more)))


@contextmanager
def consuming(group: str, topic: str) -> Iterator[None]:
    with member(group, auto_commit_interval_ms=1000, fetch_min_bytes=100_000) as consumer:
        consumer.subscribe([topic])
        with repeating(lambda: consumer.consume(10_000, 0.5), 0):
            yield


def limit_producer(port: int, client_id: str, bytes_per_second: int) -> None:
    """Sends AlterClientQuotas v0, which librdkafka lacks."""

    def string(text: str) -> bytes:
        return struct.pack(">h", len(text)) + text.encode()

    array_of_one, false = struct.pack(">i", 1), b"\0"
    header = struct.pack(">hhi", ALTER_CLIENT_QUOTAS, 0, 0) + string("admin")
    entity = array_of_one + string("client-id") + string(client_id)
    change = array_of_one + string("producer_byte_rate") + struct.pack(">d", bytes_per_second) + false
    request = header + array_of_one + entity + change + false
    with socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        (error,) = struct.unpack(">16xh", connection.makefile("rb").read(18))
    assert error == 0, f"AlterClientQuotas failed with error {error}"
