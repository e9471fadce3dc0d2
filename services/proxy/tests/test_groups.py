"""Rebalances."""

import pytest

from api import unique
from waiting import PATIENCE_SECONDS, eventually

PROMPT = {"heartbeat.interval.ms": 100}


def share_of(consumer):
    """Serves the rebalances of a consumer that has nothing to read."""
    assert consumer.poll(0.05) is None
    return [one.partition for one in consumer.assignment()]


def test_two_instances_and_a_kafka_consumer_get_each_record_once(api, nodes, kafka):
    topic = api.new_topic(3)
    api.fill(topic, range(6), partitions=3)
    with nodes[0].api.instance(topic) as first:
        values = first.values(6)
        with kafka.consumer(first.group, PROMPT) as third, nodes[1].api.instance(topic, group=first.group) as second:
            third.subscribe([topic])
            eventually(lambda: sorted([first.partitions(), second.partitions(), share_of(third)]) == [[0], [1], [2]])
            api.fill(topic, range(6, 12), partitions=3)
            values += first.values(2) + second.values(1, max_bytes=1)
            values.append(int(third.poll(PATIENCE_SECONDS).value()))
            third.commit(asynchronous=False)
        values += first.values(2)
    assert sorted(values) == list(range(12))


def test_an_instance_joins_a_group_that_a_kafka_consumer_leads(api, kafka):
    topic = api.new_topic(2)
    group = unique()
    with kafka.consumer(group, PROMPT) as leader:
        leader.subscribe([topic])
        eventually(lambda: share_of(leader))
        with api.instance(topic, group=group) as instance:
            eventually(lambda: sorted([share_of(leader), instance.partitions()]) == [[0], [1]])
            api.fill(topic, [0, 1], partitions=2)
            assert instance.values(1) == instance.partitions()


@pytest.mark.parametrize("field", ["topics", "topic_pattern"])
def test_a_subscription_finds_a_topic_that_is_created_later(api, topic, field):
    later = f"{topic}-later"
    api.fill(topic, [1])
    with api.instance() as instance:
        instance.tell("subscription", **{field: [topic, later] if field == "topics" else f"{topic}.*"})
        assert instance.values(1) == [1]
        api.fill(later, [2])
        assert instance.values(1) == [2]
