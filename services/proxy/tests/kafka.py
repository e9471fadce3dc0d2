"""An independent view of the cluster, through librdkafka."""

import socket
import struct
from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from waiting import PATIENCE_SECONDS


class Kafka:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 2, "reconnect.backoff.ms": 10}

    def consumer(self, group, settings=None):
        usual = {
            "group.id": group,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
            "fetch.wait.max.ms": 10,
        }
        return closing(Consumer(self.settings | usual | (settings or {})))

    def producer(self, settings):
        return Producer(self.settings | settings)

    def metadata(self):
        return self.producer({}).list_topics(timeout=PATIENCE_SECONDS)

    def store(self, topic, *values, codec="none"):
        errors = []
        producer = self.producer({"max.in.flight": 1, "message.max.bytes": 32 << 20, "compression.type": codec})
        producer.list_topics(topic, PATIENCE_SECONDS)
        for value in values:
            producer.produce(topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(PATIENCE_SECONDS)
        assert errors == [None] * len(values)

    def stored(self, topic, partition=0):
        records = []
        with self.consumer("observer", {"enable.partition.eof": True, "check.crcs": True}) as consumer:
            consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
            while not (message := consumer.poll(PATIENCE_SECONDS)).error():
                records.append(message)
        assert message.error().code() == KafkaError._PARTITION_EOF
        return records

    def values(self, topic):
        return [record.value() for record in self.stored(topic)]

    def producer_id(self, topic):
        """That of the first batch. librdkafka hides it, so this is a Fetch of version 4."""
        header = struct.pack(">hhih", 1, 4, 0, 0)
        limits = struct.pack(">iiiib", -1, 0, 0, 1, 0)
        partitions = struct.pack(f">ih{len(topic)}siiqi", 1, len(topic), topic.encode(), 1, 0, 0, 1)
        request = header + limits + partitions
        metadata = self.metadata()
        leader = metadata.brokers[metadata.topics[topic].partitions[0].leader]
        with socket.create_connection((leader.host, leader.port), PATIENCE_SECONDS) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            response = connection.makefile("rb")
            batch = response.read(int.from_bytes(response.read(4)))[48 + len(topic) :]
        magic, producer_id = struct.unpack_from(">16xb26xq", batch)
        assert magic == 2
        return producer_id

    def join(self, group, topics, session_ms=6000):
        """Waits for one rebalance as a member whose session then ends. librdkafka would remove repeated topics."""

        def text(value):
            return struct.pack(">h", len(value)) + value.encode()

        subscription = struct.pack(">hi", 0, len(topics)) + b"".join(map(text, topics)) + struct.pack(">i", -1)
        header = struct.pack(">hhih", 11, 0, 0, 0)
        member = text(group) + struct.pack(">i", session_ms) + text("") + text("consumer")
        protocols = struct.pack(">i", 1) + text("range") + struct.pack(">i", len(subscription)) + subscription
        request = header + member + protocols
        with socket.create_connection(tuple(self.bootstrap.split(":")), PATIENCE_SECONDS) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            assert struct.unpack(">8xh", connection.makefile("rb").read(10)) == (0,)

    def commit(self, group, topic, offset):
        """For the first partition."""
        with self.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def committed(self, group, topic):
        """The offset for the first partition, or 0."""
        with self.consumer(group) as consumer:
            return max(consumer.committed([TopicPartition(topic, 0)], PATIENCE_SECONDS)[0].offset, 0)
