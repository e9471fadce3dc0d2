"""Lost responses, late polls and ended instances. Records may come again, and none is skipped."""

import json
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from api import LATEST, MANUAL_COMMITS, V2, column, ok, page_of, place, refusal, unique
from nodes import single
from waiting import eventually


def values_of(response):
    return column(ok(response), "value")


def test_a_late_polls_page_is_not_confirmed_by_another_pages_number(api, kafka, topic):
    api.fill(topic, [0, 1, 2])
    with api.instance(topic) as instance:
        received = instance.poll(after=0, max_bytes=1)
        assert values_of(received) == [0]
        late = instance.poll(after=0)
        assert values_of(late) == [0, 1, 2]
        assert refusal(api.post(f"{instance.path}/offsets", params={"after": page_of(received)})) == 40903

        api.fill(topic, [3])
        assert 1 in values_of(instance.poll(after=page_of(received)))
    assert kafka.committed(instance.group, topic) <= 1


def test_an_earlier_instances_number_confirms_nothing(api, topic):
    api.fill(topic, [0, 1])
    with api.instance(topic) as earlier:
        foreign = page_of(earlier.poll(after=0))
    with api.instance(topic, group=earlier.group) as instance:
        for number in [0, foreign, 2**64 - 1, 2**64 - 1, 0]:
            assert instance.values(1, after=number, max_bytes=1) == [0]


def test_a_displaced_poll_does_not_name_the_page_of_the_later_one(nodes, topic):
    api = nodes[0].api
    with api.instance(topic) as instance, ThreadPoolExecutor(6) as pool:
        api.fill(topic, range(30))
        for _ in range(10):
            polls = list(pool.map(lambda _: instance.poll(after=0), range(6)))
            assert {page_of(poll) for poll in polls if not ok(poll)} <= {"0"}
            numbers = [page_of(poll) for poll in polls if ok(poll)]
            assert len(set(numbers)) == len(numbers)


def test_a_commit_covers_only_confirmed_pages(api, kafka, topic):
    api.fill(topic, [0, 1, 2])
    with api.instance(topic, MANUAL_COMMITS) as instance:
        first = instance.poll(after=0, max_bytes=1)
        second = instance.poll(after=page_of(first), max_bytes=1)
        assert values_of(first) + values_of(second) == [0, 1]

        for query, offset in [({}, 1), ({"after": page_of(first)}, 1), ({"after": page_of(second)}, 2)]:
            ok(api.post(f"{instance.path}/offsets", params=query))
            assert kafka.committed(instance.group, topic) == offset
        assert values_of(instance.poll(after=page_of(second))) == [2]


@pytest.mark.parametrize("stored_offset", [None, 1_000_000], ids=["missing", "out of range"])
def test_the_start_is_committed_before_the_first_page(api, kafka, topic, stored_offset):
    group = unique()
    api.fill(topic, ["old"])
    if stored_offset:
        kafka.commit(group, topic, stored_offset)

    with api.instance(settings=LATEST, group=group) as instance, ThreadPoolExecutor() as pool:
        # A member that is slow to rejoin keeps the instance's join open until its poll waits.
        with kafka.consumer(group) as slow:
            slow.subscribe([api.new_topic()])
            eventually(lambda: slow.poll(0.05) or slow.assignment())
            instance.tell("subscription", topics=[topic])
            waiting = pool.submit(instance.take, 1)
            time.sleep(0.5)

        eventually(lambda: api.fill(topic, ["next"]) or waiting.done())
        assert kafka.committed(group, topic) == waiting.result()[0]["offset"]


def test_the_start_is_committed_without_a_poll(api, kafka, topic):
    api.fill(topic, ["old"])
    with api.instance(settings=LATEST) as assigned, api.instance(topic, LATEST) as member:
        assigned.tell("assignments", partitions=place(topic))
        assert kafka.committed(assigned.group, topic) == 1
        eventually(lambda: kafka.committed(member.group, topic) == 1)


def test_polls_renew_the_stored_offset_of_a_quiet_partition():
    def commits():
        return len(node.kafka.stored("__consumer_offsets"))

    with single("127.0.7.1", {"offsets.topic.num.partitions": 1}) as node, node.api.instance() as instance:
        topic = node.api.new_topic()
        node.api.fill(topic, [0, 1, 2])
        instance.tell("assignments", partitions=place(topic))
        assert instance.values(3) + ok(instance.poll(timeout=1)) == [0, 1, 2]
        node.kafka.commit(instance.group, topic, 1)

        before = commits()
        eventually(lambda: ok(instance.poll(timeout=1000)) == [] and commits() > before)
        assert node.kafka.committed(instance.group, topic) == 1


def test_the_retry_of_an_abandoned_change_of_subscription_takes_effect(nodes):
    node = nodes[0]
    for patience_seconds in [0, 0.0005, 0.002]:
        before = node.api.new_topic_on(1)
        after = node.api.new_topic_on(1)
        with node.api.instance(before) as instance:
            instance.take(1)
            # The member's next heartbeat would notice the change through the topics' creation.
            time.sleep(1.5)
            body = json.dumps({"topics": [after]})
            head = f"Host: {node.host}\r\nContent-Type: {V2}\r\nContent-Length: {len(body)}"
            with socket.create_connection((node.host, 8082)) as connection:
                connection.sendall(f"POST {instance.path}/subscription HTTP/1.1\r\n{head}\r\n\r\n{body}".encode())
                time.sleep(patience_seconds)

            instance.tell("subscription", topics=[after])
            node.api.fill(before, ["unwanted"])
            assert column(instance.take(1), "topic") == [after]


def test_a_poll_ends_with_its_clients_stream_and_takes_no_records(nodes):
    node = nodes[0]
    topic = node.api.new_topic()
    node.api.fill(topic, [0])
    with node.api.instance(topic) as instance:
        assert instance.values(1) == [0]
        with socket.create_connection((node.host, 8082)) as connection:
            connection.sendall(f"GET {instance.path}/records?timeout=20000 HTTP/1.1\r\nHost: a\r\n\r\n".encode())
            time.sleep(0.2)
            connection.shutdown(socket.SHUT_WR)
            assert connection.recv(1) == b""

        node.api.fill(topic, [1])
        assert instance.values(1) == [1]
