"""One consumer instance: its life, its positions and its commits."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from api import MANUAL_COMMITS, Instance, column, media, ok, page_of, place, refusal, unique
from waiting import eventually

THREE_RECORDS_BYTES = 350


@pytest.fixture
def nine(api, topic):
    """A topic with nine records in one batch."""
    api.fill(topic, ["x" * 100] * 9)
    return topic


def next_three(instance, **query):
    return column(ok(instance.poll(max_bytes=THREE_RECORDS_BYTES, **query)), "offset")


def test_an_instance_answers_through_every_node(api, nodes, nine):
    with api.instance(nine) as instance:
        views = [instance.through(node.api) for node in nodes]
        assert [next_three(view) for view in views] == [[0, 1, 2], [3, 4, 5], [6, 7, 8]]
        assert [refusal(view.create({})) for view in views] == [40902] * 3
    assert [refusal(view.poll()) for view in views] == [40403] * 3


def test_a_large_page_comes_through_another_node(nodes, kafka, topic):
    kafka.store(topic, bytes(500_000))
    with nodes[0].api.instance(topic, {"format": "string"}) as instance:
        assert instance.through(nodes[1].api).values(1) == ["\0" * 500_000]


def test_a_name_moves_from_node_to_node(nodes):
    group = unique()
    views = [Instance(node.api, group, "one") for node in nodes]
    for home in views:
        ok(home.create({}))
        assert [view.partitions() for view in views] == [[]] * 3
        ok(home.api.delete(home.path), 204)


def test_one_instance_remains_of_those_that_are_created_at_once(nodes):
    def race(group):
        views = [Instance(node.api, group, "one") for node in nodes]
        with ThreadPoolExecutor() as pool:
            list(pool.map(Instance.create, views, [{"format": form} for form in ("json", "binary", "string")]))

        # The refusal names the format of the instance that has answered.
        path = views[0].path
        wrong = {"Accept": media("avro")}
        eventually(lambda: len({node.api.get(f"{path}/records", headers=wrong).text for node in nodes}) == 1)
        ok(nodes[0].api.delete(path), 204)

    for _ in range(60):
        race(unique())


def test_the_base_uri_follows_a_reverse_proxy(api):
    headers = {"X-Forwarded-Proto": "https", "X-Forwarded-Host": "proxy.example", "X-Forwarded-Prefix": "/kafka/"}
    path = "/consumers/a%20group/instances/a%2Fb"
    created = ok(api.post("/consumers/a%20group", {"name": "a/b"}, headers))
    assert created["base_uri"] == f"https://proxy.example/kafka{path}"
    ok(api.delete(path), 204)


def test_the_first_poll_has_records(api, nine):
    with api.instance(nine) as instance:
        assert len(ok(instance.poll(timeout=1))) == 9


def test_a_poll_waits_for_the_next_record(api, nine):
    with api.instance(nine, {"auto.offset.reset": "latest"}) as instance, ThreadPoolExecutor() as pool:
        assert ok(instance.poll(timeout=1)) == []
        waiting = pool.submit(instance.values, 1)
        api.fill(nine, ["next"])
        assert waiting.result() == ["next"]


def test_a_record_above_max_bytes_comes_alone(api, nine):
    with api.instance(nine) as instance:
        assert column(ok(instance.poll(max_bytes=1)), "offset") == [0]


def test_manual_commits_cover_only_delivered_records(api, kafka, nine):
    with api.instance(nine, MANUAL_COMMITS) as instance:
        assert next_three(instance) == [0, 1, 2]
        instance.commit()
        assert kafka.committed(instance.group, nine) == 3
        assert next_three(instance) == [3, 4, 5]
        instance.commit({"offsets": place(nine, offset=3)})
    with api.instance(nine, group=instance.group) as successor:
        assert next_three(successor) == [4, 5, 6]


def test_automatic_commits_cover_only_delivered_records(api, kafka, nine):
    with api.instance(nine) as instance:
        assert next_three(instance) + next_three(instance) == list(range(6))
        assert kafka.committed(instance.group, nine) == 3
    assert kafka.committed(instance.group, nine) == 6


def test_a_refused_automatic_commit_fails_the_poll(api, nine):
    with api.instance(nine, MANUAL_COMMITS) as member, api.instance(group=member.group) as outsider:
        member.take(9)
        outsider.tell("assignments", partitions=place(nine))
        eventually(lambda: outsider.poll(timeout=1).status_code == 409)


def test_a_topic_that_is_created_again_is_read_and_committed_again(api, kafka, topic):
    api.fill(topic, [1, 2])
    with api.instance() as instance:
        instance.tell("assignments", partitions=place(topic))
        assert instance.values(2) + ok(instance.poll(timeout=1)) == [1, 2]
        ok(api.delete(f"{api.v3}/topics/{topic}"), 204)
        api.fill(api.new_topic(name=topic), [3, 4])
        assert instance.values(2) == [3, 4]
    assert kafka.committed(instance.group, topic) == 2


def test_a_deleted_topics_position_is_not_committed_for_its_successor(api, kafka, topic):
    api.fill(topic, [1, 2])
    with api.instance(topic) as instance:
        instance.take(2)
        ok(api.delete(f"{api.v3}/topics/{topic}"), 204)
        api.fill(api.new_topic(name=topic), [3, 4, 5])
        assert api.post(f"{instance.path}/offsets", {"offsets": place(topic, offset=1)}).status_code == 409
    assert kafka.committed(instance.group, topic) == 0


def test_a_compressed_batch_is_delivered_in_parts(api, kafka, topic):
    for codec in ["gzip", "snappy", "lz4", "zstd"]:
        kafka.store(topic, bytes(500), bytes(500), codec=codec)
    with api.instance(topic, {"format": "string"}) as instance:
        assert instance.values(8, max_bytes=1) == ["\0" * 500] * 8


def test_a_seek_drops_the_records_that_were_read_ahead(api, nine):
    with api.instance() as instance:
        instance.tell("assignments", partitions=place(nine))
        assert next_three(instance) == [0, 1, 2]
        instance.tell("positions", offsets=place(nine, offset=5))
        assert next_three(instance) == [5, 6, 7]
        instance.tell("positions/beginning", partitions=place(nine))
        assert next_three(instance) == [0, 1, 2]
        instance.tell("positions", timestamps=place(nine, timestamp="2020-01-01T00:00:00Z"))
        assert next_three(instance) == [0, 1, 2]
        instance.tell("positions/end", partitions=place(nine))
        api.fill(nine, ["next"])
        assert next_three(instance) == [9]


def test_a_lost_page_comes_again_and_is_not_committed(api, nodes, kafka, nine):
    with api.instance(nine) as instance:
        assert next_three(instance, after=0) == [0, 1, 2]
        again = instance.poll(max_bytes=THREE_RECORDS_BYTES, after=0)
        assert column(ok(again), "offset") == [0, 1, 2]
        for node in nodes:
            assert next_three(instance.through(node.api), after=page_of(again)) == [3, 4, 5]
        assert refusal(instance.poll(after=0)) == 40903
    assert kafka.committed(instance.group, nine) == 3


def test_misuse_is_refused(api, topic):
    assert refusal(api.post("/consumers/any", {"auto.offset.reset": "sideways"})) == 42204
    with api.instance() as instance:
        assert refusal(instance.poll()) == 40903
        assert refusal(api.post(f"{instance.path}/positions", {"offsets": place(topic, offset=0)})) == 40903
        assert refusal(api.post(f"{instance.path}/subscription", {"topic_pattern": "("})) == 422
        instance.tell("subscription", topics=[topic])
        assert refusal(api.post(f"{instance.path}/assignments", {"partitions": place(topic)})) == 40903
        for _ in range(3):
            assert refusal(api.get(f"{instance.path}/records", headers={"Accept": media("avro")})) == 40601
