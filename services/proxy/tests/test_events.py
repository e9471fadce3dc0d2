"""Server-sent events."""

from datetime import UTC, datetime, timedelta

from api import ok, refusal, unique
from nodes import three
from waiting import PATIENCE_SECONDS, eventually


def test_a_stream_resumes_through_another_node(api, nodes):
    topic = api.new_topic(3)
    api.fill(topic, range(30), partitions=3)
    values = []
    last_id = None
    for node in nodes * 2:
        with node.api.events(topic, "from=earliest", last_id) as events:
            values += events.values(5)
        last_id = events.last_id
    assert sorted(values) == list(range(30))


def test_a_stream_begins_at_the_end_and_can_resume_before_its_first_event(api, topic):
    api.fill(topic, ["before"])
    with api.events(topic) as events:
        start = events.last_id
        api.fill(topic, ["after"])
        assert events.values(1) == ["after"]
    with api.events(topic, f"last_event_id={start}") as events:
        assert events.values(1) == ["after"]


def test_a_stream_begins_at_a_time(api):
    topic = api.new_topic(2, {"retention.ms": "-1"})
    for year in (2020, 2022):
        value = {"type": "STRING", "data": f"in\n\n{year}"}
        ok(
            api.post(
                f"{api.v3}/topics/{topic}/records",
                {"partition_id": 0, "timestamp": f"{year}-01-01T00:00:00Z", "value": value},
            )
        )
    with api.events(topic, "from=2021-01-01T00:00:00Z&format=string") as events:
        assert events.values(1) == ["in\n\n2022"]


def test_a_stream_that_begins_at_a_time_gets_an_open_transaction(api, kafka, topic):
    producer = kafka.producer({"transactional.id": unique()})
    producer.list_topics(topic, PATIENCE_SECONDS)
    producer.init_transactions(PATIENCE_SECONDS)
    producer.begin_transaction()
    producer.produce(topic, "1")
    producer.flush(PATIENCE_SECONDS)
    api.fill(topic, [2])

    earlier = datetime.now(UTC) - timedelta(hours=1)
    with api.events(topic, f"from={earlier:%Y-%m-%dT%H:%M:%SZ}") as events:
        producer.commit_transaction(PATIENCE_SECONDS)
        api.fill(topic, [3])
        assert events.values(1) == [1]
        assert events.values(2) == [2, 3]


def test_aborted_transactions_are_hidden(api, kafka, topic):
    producer = kafka.producer({"transactional.id": unique()})
    producer.list_topics(topic, PATIENCE_SECONDS)
    producer.init_transactions(PATIENCE_SECONDS)
    with api.events(topic) as events:
        for number, end in enumerate([producer.abort_transaction, producer.commit_transaction] * 2):
            producer.begin_transaction()
            producer.produce(topic, str(number))
            producer.flush(PATIENCE_SECONDS)
            end(PATIENCE_SECONDS)
        assert events.values(2) == [1, 3]

    with api.events(topic, "from=earliest&isolation=read_uncommitted") as events:
        assert events.values(4) == [0, 1, 2, 3]
    with api.instance(topic, {"isolation.level": "read_committed"}) as instance:
        assert instance.values(2, max_bytes=1) == [1, 3]


def test_a_stream_follows_its_topic_from_growth_to_deletion(api, topic):
    path = f"{api.v3}/topics/{topic}"
    with api.events(topic) as events:
        ok(api.call("PATCH", path, {"partitions_count": 2}))
        api.fill(topic, [0, 1], partitions=2)
        assert sorted(events.values(2)) == [0, 1]
        ok(api.delete(path), 204)
        assert events.next("error")["error_code"] == 40403

    api.new_topic(name=topic)
    api.fill(topic, [2, 3])
    with api.events(topic, last_id=events.last_id) as events:
        assert events.values(2) == [2, 3]


def test_deleted_records_are_reported_once_as_a_gap(api, nodes, topic):
    api.fill(topic, range(10))
    with api.events(topic, "from=earliest") as events:
        events.values(2)
    nodes[0].thalweg(f"topic trim {topic} --before 7")

    with api.events(topic, last_id=events.last_id) as events:
        assert events.next("gap") == {"topic": topic, "partition": 0, "first_offset": 2, "last_offset": 6}
        after_gap = events.last_id
        assert events.values(3) == [7, 8, 9]
    for last_id in [after_gap, None]:
        with api.events(topic, "from=earliest", last_id) as events:
            assert events.values(1) == [7]


def test_an_event_source_is_told_to_come_back_while_its_node_starts():
    with three("127.0.12", {}) as (first, *others):
        topic = first.api.new_topic()
        with first.api.events(topic) as events:
            pass
        for node in [*others, first]:
            node.kill()
        first.start()
        eventually(lambda: first.api.get("/").status_code == 503)
        with first.api.events(topic, last_id=events.last_id) as deferred:
            assert deferred.last_id == events.last_id
            assert "is starting" in deferred.next("error")["message"]
        for node in others:
            node.start()


def test_a_bad_request_opens_no_stream(api, topic):
    assert refusal(api.get(f"/topics/{unique()}/events", headers={"Accept": "text/event-stream"})) == 40403
    for query in ["from=sideways", "format=xml", "last_event_id=17", "last_event_id=17:3.-1"]:
        assert refusal(api.get(f"/topics/{topic}/events?{query}")) == 400
