"""With `latest`, a partition that is created after the subscription is read from its beginning."""

import pytest

from api import LATEST, MANUAL_COMMITS, Instance, ok, place, refusal, unique
from nodes import single
from waiting import eventually


@pytest.fixture
def api(nodes):
    """The node that creates a topic knows it at once."""
    return nodes[0].api


def begin(instance, route, **body):
    instance.tell(route, **body)
    assert ok(instance.poll(timeout=1)) == []


@pytest.mark.parametrize("field", ["topics", "topic_pattern", "partitions"])
def test_a_later_topic_comes_whole(api, topic, field):
    later = f"{topic}-later"
    api.fill(topic, ["old"])
    wishes = {"topics": [topic, later], "topic_pattern": f"{topic}.*", "partitions": place(topic) + place(later)}
    with api.instance(settings=LATEST) as instance:
        begin(instance, "assignments" if field == "partitions" else "subscription", **{field: wishes[field]})
        api.fill(later, ["first"])
        assert instance.values(1) == ["first"]


def test_a_later_topic_comes_from_its_start_after_a_trim(api, nodes, topic):
    later = f"{topic}-later"
    api.fill(topic, ["old"])
    with api.instance(settings=LATEST) as instance:
        begin(instance, "subscription", topics=[topic, later])
        api.fill(later, [0, 1, 2, 3])
        nodes[0].thalweg(f"topic trim {later} --before 2")
        assert instance.values(2) == [2, 3]


def test_a_later_partition_comes_whole(api, nodes, topic):
    api.fill(topic, ["old"])
    with api.instance(settings=LATEST) as instance:
        begin(instance, "subscription", topics=[topic])
        nodes[0].thalweg(f"topic add-partitions {topic} --to 2")
        ok(api.produce(topic, {"value": "first", "partition": 1}))
        assert instance.values(1) == ["first"]


@pytest.mark.parametrize("commits", [{}, MANUAL_COMMITS], ids=["automatic commits", "manual commits"])
def test_a_later_topic_comes_whole_to_a_member_that_subscribes_after_it(api, nodes, commits):
    later = unique()
    with api.instance(settings=LATEST | commits) as first:
        begin(first, "subscription", topics=[later])
        api.fill(api.new_topic(2, name=later), [0, 1], partitions=2)
        with nodes[1].api.instance(later, LATEST | commits, first.group) as second:
            eventually(lambda: sorted([first.partitions(), second.partitions()]) == [[0], [1]])
            assert second.values(1) == second.partitions()


@pytest.mark.parametrize("reset", ["latest", "earliest"])
@pytest.mark.parametrize("route", ["subscription", "assignments"])
def test_a_later_topic_comes_whole_to_the_instances_successor(api, route, reset):
    later = unique()
    body = {"topics": [later]} if route == "subscription" else {"partitions": place(later)}
    with api.instance(settings={"auto.offset.reset": reset}) as instance:
        begin(instance, route, **body)
        api.fill(later, ["first"])
    with api.instance(later, LATEST, instance.group) as successor:
        assert successor.values(1) == ["first"]


@pytest.mark.parametrize("reset", ["latest", "earliest"])
def test_a_later_topics_beginning_replaces_no_commit(api, kafka, reset):
    later = unique()
    with api.instance(settings={"auto.offset.reset": reset}) as abandoned:
        begin(abandoned, "assignments", partitions=place(later))
        api.fill(later, [0, 1, 2])
        kafka.commit(abandoned.group, later, 3)
    assert kafka.committed(abandoned.group, later) == 3


@pytest.mark.parametrize("reset", ["latest", "none"])
def test_the_end_of_a_missing_partition_is_its_beginning(api, reset):
    later = unique()
    with api.instance(settings={"auto.offset.reset": reset}) as instance:
        instance.tell("assignments", partitions=place(later))
        begin(instance, "positions/end", partitions=place(later))
        api.fill(later, ["first"])
        assert instance.values(1) == ["first"]


@pytest.mark.parametrize("route", ["subscription", "assignments"])
def test_with_none_a_topic_that_is_created_again_needs_a_position(api, kafka, topic, route):
    group = unique()
    api.fill(topic, ["old"])
    kafka.commit(group, topic, 0)
    body = {"topics": [topic]} if route == "subscription" else {"partitions": place(topic)}
    with api.instance(settings={"auto.offset.reset": "none"}, group=group) as instance:
        instance.tell(route, **body)
        assert instance.values(1) == ["old"]
        ok(api.delete(f"{api.v3}/topics/{topic}"), 204)
        api.fill(api.new_topic(name=topic), ["first"])

        assert refusal(instance.poll()) == 40903
        instance.tell("positions/beginning", partitions=place(topic))
        assert instance.values(1) == ["first"]


def test_a_later_topic_comes_whole_to_the_successor_of_a_crashed_instance():
    with single("127.0.2.6", {}) as node:
        later = unique()
        crashed = Instance(node.api, unique(), "one")
        ok(crashed.create(LATEST))
        begin(crashed, "subscription", topics=[later])
        node.kill()
        node.start()
        node.await_ready()

        node.api.fill(later, ["first"])
        with node.api.instance(later, LATEST, crashed.group) as successor:
            assert eventually(lambda: (page := successor.poll()).ok and page.json())[0]["value"] == "first"


def test_a_change_of_the_subscription_keeps_a_later_topic_and_adds_another_at_its_end(api):
    later = unique()
    with api.instance(settings=LATEST | MANUAL_COMMITS) as instance:
        begin(instance, "subscription", topics=[later])
        added = api.new_topic_on(1)
        api.fill(later, ["first"])
        instance.tell("subscription", topics=[later, added])
        assert instance.values(1) == ["first"]
        api.fill(added, ["next"])
        assert instance.values(1) == ["next"]
