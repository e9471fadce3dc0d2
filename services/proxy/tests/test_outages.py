"""Instances that wait for a leader or for their group."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from api import LATEST, MANUAL_COMMITS, column, ok, place, refusal, unique
from nodes import three
from waiting import eventually

# The proxy reports an outage that has lasted this long.
LASTING_SECONDS = 25


@pytest.fixture(scope="module")
def nodes():
    with three("127.0.9", {}) as nodes:
        yield nodes


@pytest.fixture
def api(nodes):
    return nodes[0].api


@pytest.fixture
def third(nodes):
    return nodes[2]


def await_records(instance):
    def poll():
        response = instance.poll(timeout=1000)
        return response.ok and column(response.json(), "value")

    return eventually(poll)


def is_rebalancing(instance):
    return "rebalancing" in instance.api.post(f"{instance.path}/offsets", {}).text


def first_poll(instance, topic):
    instance.tell("assignments", partitions=place(topic))
    return instance.poll(timeout=1)


def move_to_end(instance, topic):
    instance.tell("assignments", partitions=place(topic))
    return instance.api.post(f"{instance.path}/positions/end", {"partitions": place(topic)})


@pytest.mark.parametrize(
    ("settings", "begin"),
    [(LATEST, first_poll), (LATEST | MANUAL_COMMITS, first_poll), (MANUAL_COMMITS, move_to_end)],
    ids=["automatic commits", "manual commits", "a position"],
)
def test_a_start_at_the_end_waits_for_the_leader(api, third, settings, begin):
    topic = api.new_topic_on(3)
    with api.instance(settings=settings) as instance, ThreadPoolExecutor() as pool:
        # The group's coordinator exists before the outage.
        ok(api.get(f"{instance.path}/offsets", {"partitions": place(topic)}))
        with third.killed():
            begun = pool.submit(eventually, lambda: begin(instance, topic).ok)
            time.sleep(4)
            assert not begun.done()
        begun.result()

        api.fill(topic, ["next"])
        assert await_records(instance) == ["next"]


def test_a_commit_waits_for_the_offset_of_a_set_position(api, third):
    topic = api.new_topic_on(3)
    with api.instance(topic, MANUAL_COMMITS) as instance, ThreadPoolExecutor() as pool:
        assert await_records(instance) == ["old"]
        instance.commit()
        with third.killed():
            instance.tell("positions/beginning", partitions=place(topic))
            committed = pool.submit(eventually, lambda: api.post(f"{instance.path}/offsets", {}).ok)
            time.sleep(2)
            assert not committed.done()
        committed.result()
        stored = ok(api.get(f"{instance.path}/offsets", {"partitions": place(topic)}))
        assert column(stored["offsets"], "offset") == [0]


def test_a_partition_without_a_leader_holds_up_no_records_and_starts_where_its_outage_began(nodes, api, third):
    healthy = api.new_topic_on(1)
    offline = api.new_topic_on(3)
    with api.instance(settings=LATEST) as instance:
        ok(api.get(f"{instance.path}/offsets", {"partitions": place(healthy)}))
        with third.killed():
            eventually(lambda: nodes[0].kafka.metadata().topics[offline].partitions[0].leader == -1)
            instance.tell("assignments", partitions=place(healthy) + place(offline))
            api.fill(healthy, ["next"])
            assert instance.values(1, timeout=10_000) == ["next"]
        api.fill(offline, ["after the outage"])
        assert await_records(instance) == ["after the outage"]


def test_a_start_at_the_end_waits_for_the_group(nodes, api):
    topic = api.new_topic_on(1)
    with api.instance(settings=LATEST) as instance:
        with nodes[0].kafka.consumer(instance.group) as slow:
            slow.subscribe([api.new_topic()])
            eventually(lambda: slow.poll(0.05) or slow.assignment())
            instance.tell("subscription", topics=[topic])
            assert refusal(instance.poll(timeout=1)) == 50301
        eventually(lambda: instance.poll(timeout=1).ok)

        api.fill(topic, ["next"])
        assert await_records(instance) == ["next"]


def test_a_topic_that_is_added_during_a_rebalance_waits_for_the_group(nodes, api):
    first, added = api.new_topic_on(1), api.new_topic_on(1)
    with api.instance(settings=LATEST) as instance:
        with nodes[0].kafka.consumer(instance.group) as slow:
            slow.subscribe([api.new_topic()])
            instance.tell("subscription", topics=[first])
            eventually(lambda: slow.poll(0.05) or (slow.assignment() and instance.poll(timeout=1).ok))

            with nodes[0].kafka.consumer(instance.group) as late:
                late.subscribe([first])
                eventually(lambda: late.poll(0.05) or is_rebalancing(instance))
                instance.tell("subscription", topics=[first, added])
                assert refusal(instance.poll(timeout=1)) == 50301
                slow.unsubscribe()
                slow.poll(1)
        eventually(lambda: instance.poll(timeout=1).ok)

        api.fill(added, ["next"])
        assert await_records(instance) == ["next"]


def test_a_partition_without_an_offset_does_not_put_off_a_move_to_the_end(api):
    topics = [api.new_topic_on(1), api.new_topic_on(2)]
    for moved, unset in [topics, reversed(topics)]:
        with api.instance(settings={"auto.offset.reset": "none"} | MANUAL_COMMITS) as instance:
            instance.tell("assignments", partitions=place(moved) + place(unset))
            instance.tell("positions/end", partitions=place(moved))
            api.fill(moved, ["next"])
            instance.tell("positions/end", partitions=place(unset))
            assert await_records(instance) == ["next"]


def test_a_lasting_outage_holds_up_no_other_partition_and_its_report_ends(api, third):
    healthy = api.new_topic_on(1)
    offline = api.new_topic_on(3)
    with api.instance(settings=LATEST) as instance:
        with third.killed():
            instance.tell("assignments", partitions=place(healthy) + place(offline) + place("absent"))
            time.sleep(LASTING_SECONDS)
            assert refusal(instance.poll(timeout=1)) == 50301
            api.fill(healthy, ["next"])
            assert await_records(instance) == ["next"]

            instance.tell("positions", offsets=place(healthy, offset=0))
            assert instance.values(2, timeout=10_000) == ["old", "next"]
        eventually(lambda: instance.poll(timeout=100).ok)


def test_a_record_without_a_key_avoids_partitions_that_went_offline_in_a_pause(api, third):
    placements = {index: [3 if index else 1] for index in range(20)}
    topic = ok(api.post(f"{api.v3}/topics", {"topic_name": unique(), "replicas_assignments": placements}), 201)
    name = topic["topic_name"]
    api.fill(name, range(20), partitions=20)
    with third.killed():
        time.sleep(2)
        eventually(lambda: set(column(ok(api.get(f"/topics/{name}/partitions")), "leader")) == {1, -1})
        assert column(ok(api.produce(name, {"value": 1}))["offsets"], "partition") == [0]


def test_a_lost_quorum_fails_a_last_commit_the_list_of_groups_and_a_stream(nodes, api):
    topic = api.new_topic_on(1, 2, 3)
    with api.instance(topic) as instance, api.events(topic) as events:
        assert await_records(instance) == ["old"]
        for node in nodes[1:]:
            node.kill()
        try:
            assert refusal(api.delete(instance.path)) == 50301

            eventually(lambda: "no coordinator" in api.get(f"{api.v3}/consumer-groups").text)
            # The other nodes may be running, with an instance of this name.
            assert refusal(api.get(f"/consumers/{instance.group}/instances/other/records")) == 50301
            # The former leader still answers the stream's fetches.
            assert "has no leader" in events.next("error")["message"]
        finally:
            for node in nodes[1:]:
                node.start()
    eventually(lambda: instance.group in api.get(f"{api.v3}/consumer-groups").text)
