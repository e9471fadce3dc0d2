"""A published client of Confluent's proxy."""

import asyncio

from kafka_bridge_client import KafkaBridgeConsumer, KafkaBridgeProducer

from api import b64, column, unique
from waiting import PATIENCE_SECONDS


def test_it_produces_consumes_and_commits(api, kafka, topic):
    producer = KafkaBridgeProducer(api.url, timeout=PATIENCE_SECONDS)
    assert producer.send(topic, {"key": "a", "value": "text"})
    assert producer.send(topic, {"key": "b", "value": b"\xff"}, binary=True)

    group = unique()
    consumer = KafkaBridgeConsumer(
        topic,
        bootstrap_server=api.url,
        group_id=group,
        consumer_name="one",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        client_timeout_seconds=PATIENCE_SECONDS,
        proxy="confluent",
    )

    async def consume():
        async with asyncio.timeout(PATIENCE_SECONDS), consumer:
            stream = consumer.get_records(max_bytes=1000)
            records = [await anext(stream), await anext(stream)]
            await consumer.commit()
        return records

    assert column(asyncio.run(consume()), "value") == [b64(b'"text"'), b64(b"\xff")]
    assert kafka.committed(group, topic) == 2
