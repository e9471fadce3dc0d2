"""Commits beside a successor, a transaction, a restore and a node's stop."""

import socket
import time

import pytest
from confluent_kafka import TopicPartition

from api import LATEST, MANUAL_COMMITS, column, ok, page_of, place, refusal, unique
from nodes import single
from waiting import PATIENCE_SECONDS, eventually

SESSION_SECONDS = 3


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {
        "group.min.session.timeout.ms": SESSION_SECONDS * 1000,
        "group.max.session.timeout.ms": SESSION_SECONDS * 1000,
        "remote.log.storage.system.enable": "true",
        "thalweg.remote.url": f"file://{tmp_path_factory.mktemp('store')}",
        "thalweg.remote.upload.interval.ms": 1000,
    }
    with single("127.0.13.1", settings) as node:
        yield node


@pytest.fixture
def api(node):
    return node.api


@pytest.fixture
def kafka(node):
    return node.kafka


@pytest.fixture
def three(api, topic):
    """A topic with three records."""
    api.fill(topic, [0, 1, 2])
    return topic


def members_of(api, group):
    return column(ok(api.get(f"{api.v3}/consumer-groups/{group}/consumers"))["data"], "consumer_id")


@pytest.mark.parametrize("has_done", ["nothing", "a seek", "a poll", "a poll and an assignment"])
def test_an_abandoned_instances_deletion_does_not_set_its_successor_back(api, kafka, three, has_done):
    with api.instance() as abandoned:
        abandoned.tell("assignments", partitions=place(three))
        if has_done == "a seek":
            abandoned.tell("positions", offsets=place(three, offset=1))
        if has_done.startswith("a poll"):
            assert abandoned.values(1, max_bytes=1) == [0]

        with api.instance(group=abandoned.group) as successor:
            successor.tell("assignments", partitions=place(three))
            successor.take(3)
        if has_done == "a poll and an assignment":
            abandoned.tell("assignments", partitions=place(three))
    assert kafka.committed(abandoned.group, three) == 3


@pytest.mark.parametrize(("reads", "position", "stored"), [(0, 2, 0), (1, 3, 3), (3, 1, 1)])
def test_a_set_position_is_committed_once_the_partition_was_read(api, kafka, three, reads, position, stored):
    with api.instance() as instance:
        instance.tell("assignments", partitions=place(three))
        instance.take(reads, max_bytes=1)
        instance.tell("positions", offsets=place(three, offset=position))
    assert kafka.committed(instance.group, three) == stored


def test_a_deletion_reports_a_commit_that_the_groups_members_refuse(api, three):
    group = unique()
    path = f"/consumers/{group}/instances/assigned"
    ok(api.post(f"/consumers/{group}", {"name": "assigned", "format": "json", "auto.offset.reset": "earliest"}))
    ok(api.post(f"{path}/assignments", {"partitions": place(three)}), 204)
    eventually(lambda: ok(api.get(f"{path}/records")))
    with api.instance(api.new_topic(), group=group) as member:
        ok(member.poll())
        assert api.delete(path).status_code == 409


def test_a_commit_after_a_reset_is_not_undone(node, api, kafka, three):
    with api.instance(settings=MANUAL_COMMITS | LATEST) as instance:
        instance.commit({"offsets": place(three, offset=0)})
        node.thalweg(f"topic trim {three} --before 2")
        instance.tell("assignments", partitions=place(three))
        assert ok(instance.poll(timeout=2000)) == []
        api.fill(three, [3, 4])
        assert instance.values(2) == [3, 4]
        instance.commit()
        assert kafka.committed(instance.group, three) == 5


def test_long_metadata_is_refused(api, three):
    with api.instance() as instance:
        offsets = place(three, offset=0, metadata="x" * 40_000)
        assert api.post(f"{instance.path}/offsets", {"offsets": offsets}).status_code == 413


def test_a_commit_without_a_body_stores_a_set_position_and_no_other(api, kafka, three):
    with api.instance(settings=MANUAL_COMMITS) as instance:
        instance.tell("assignments", partitions=place(three))
        kafka.commit(instance.group, three, 2)
        instance.commit()
        assert kafka.committed(instance.group, three) == 2

        instance.tell("positions", offsets=place(three, offset=1))
        instance.commit()
        assert kafka.committed(instance.group, three) == 1


def test_a_replaced_page_is_not_covered_by_a_later_confirmation(api, three):
    with api.instance(three, MANUAL_COMMITS) as instance:
        replaced = instance.poll(after=0)
        shorter = instance.poll(after=0, max_bytes=1)
        assert (len(ok(replaced)), len(ok(shorter))) == (3, 1)
        ok(api.post(f"{instance.path}/offsets", params={"after": page_of(shorter)}))
        assert refusal(api.post(f"{instance.path}/offsets", params={"after": page_of(replaced)})) == 40903


def test_a_connection_that_is_stuck_with_an_earlier_page_keeps_no_later_one_from_a_commit(node, api, kafka):
    topic = api.new_topic(settings={"max.message.bytes": str(20 << 20)})
    kafka.store(topic, bytes(12 << 20), b"next")
    with api.instance(settings=MANUAL_COMMITS | {"format": "binary"}) as instance:
        instance.tell("assignments", partitions=place(topic))
        with socket.create_connection((node.host, 8082), PATIENCE_SECONDS) as stuck:
            stuck.sendall(f"GET {instance.path}/records?timeout=60000 HTTP/1.1\r\nHost: {node.host}\r\n\r\n".encode())
            assert stuck.recv(12) == b"HTTP/1.1 200"
            assert column(instance.take(1), "offset") == [1]
            instance.commit()
            assert kafka.committed(instance.group, topic) == 2


def test_a_position_in_a_missing_partition_waits_for_it(api, three):
    later = unique()
    with api.instance() as instance:
        instance.tell("assignments", partitions=place(three) + place(later))
        instance.tell("positions", offsets=place(later, offset=1))
        assert instance.values(3) + ok(instance.poll(timeout=1)) == [0, 1, 2]
        api.fill(later, ["skipped", "wanted"])
        assert instance.values(1) == ["wanted"]


def test_a_member_stays_in_its_group_while_a_transaction_commits_its_offsets(api, kafka, three):
    group = unique()
    producer = kafka.producer({"transactional.id": unique()})
    producer.init_transactions(PATIENCE_SECONDS)
    producer.begin_transaction()
    with kafka.consumer(group) as consumer:
        offsets = [TopicPartition(three, 0, 2)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), PATIENCE_SECONDS)

    with api.instance(three, group=group) as instance:
        members = eventually(lambda: members_of(api, group))
        time.sleep(SESSION_SECONDS + 1)
        assert members_of(api, group) == members
        producer.commit_transaction(PATIENCE_SECONDS)
        assert instance.values(1) == [2]


@pytest.mark.parametrize("route", ["subscription", "assignments"])
def test_a_restored_topic_is_read_from_the_groups_restored_offset(node, api, kafka, three, route):
    backup = unique()
    body = {"topic_pattern": three} if route == "subscription" else {"partitions": place(three)}
    with api.instance() as instance:
        instance.tell(route, **body)
        assert instance.values(3, max_bytes=1) == [0, 1, 2]
        node.thalweg(f"backup create {backup}")

        ok(api.delete(f"{api.v3}/topics/{three}"), 204)
        eventually(lambda: route == "assignments" or not instance.partitions())
        node.thalweg(f"topic restore {three} --backup {backup}")
        assert instance.values(1) == [2]
    assert kafka.committed(instance.group, three) == 3


def test_a_node_that_stops_commits_for_its_instances_and_leaves_their_groups(node, api, kafka, three):
    with api.instance(three) as member, api.instance() as assigned, api.instance(three) as confirming:
        assigned.tell("assignments", partitions=place(three))
        assert member.values(3) == assigned.values(3) == confirming.values(3, after=0)
        node.process.terminate()
        assert node.process.wait(PATIENCE_SECONDS) == 0
        node.start()
        node.await_ready()

        assert members_of(api, member.group) == []
        assert [kafka.committed(instance.group, three) for instance in (member, assigned, confirming)] == [3, 3, 0]
