"""With `latest`, a partition that is created after the subscription is read from its beginning."""

import pytest

from api import LATEST, MANUAL_COMMITS, Instance, ok, place, unique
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


@pytest.mark.parametrize("route", ["subscription", "assignments"])
def test_a_later_topic_comes_whole_to_the_instances_successor(api, route):
    later = unique()
    body = {"topics": [later]} if route == "subscription" else {"partitions": place(later)}
    with api.instance(settings=LATEST) as instance:
        begin(instance, route, **body)
        api.fill(later, ["first"])
    with api.instance(later, LATEST, instance.group) as successor:
        assert successor.values(1) == ["first"]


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
