"""The manual's limits, and the metrics that show their use."""

import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from api import MANUAL_COMMITS, Instance, media, ok, place, refusal, unique
from nodes import single
from waiting import eventually

MIB = 1 << 20
JSON = {"Content-Type": "application/json"}


@pytest.fixture(scope="module")
def node():
    with single("127.0.2.1", {"thalweg.proxy.consumers.max": 2, "auto.create.topics.enable": "false"}) as node:
        yield node


@pytest.fixture
def api(node):
    return node.api


def test_metrics_count_requests_and_records(node, api):
    topic = api.new_topic(settings={"max.message.bytes": "1000"})
    growth = {
        'proxy_requests_total{status="2xx"}': 5,
        'proxy_requests_total{status="4xx"}': 1,
        'proxy_records_total{outcome="stored"}': 2,
        'proxy_records_total{outcome="failed"}': 1,
        'proxy_records_total{outcome="delivered"}': 1,
    }
    before = {series: node.metric(series) for series in growth}
    ok(api.produce(topic, {"value": 1}, {"value": 2}, {"value": "x" * 2000}))
    assert refusal(api.produce("unknown", {"value": 1})) == 40403
    with api.instance(topic) as instance:
        instance.take(1, max_bytes=1)
    assert {series: node.metric(series) - before[series] for series in growth} == growth


def test_instances_and_streams_share_a_limit_and_give_everything_back(node, api, topic):
    api.fill(topic, [1, 2])
    with api.instance(topic) as instance, api.events(topic):
        instance.take(1, max_bytes=1)
        for response in [api.post("/consumers/third", {}), api.get(f"/topics/{topic}/events", stream=True)]:
            assert (response.status_code, response.headers["Retry-After"]) == (503, "1")
        deferral = api.get(f"/topics/{topic}/events", headers={"Accept": "text/event-stream"})
        assert (deferral.status_code, deferral.headers["Content-Type"]) == (200, "text/event-stream")
        assert deferral.text.startswith('retry: 1000\n\nevent: error\ndata: {"error_code":50301,')
        eventually(lambda: node.metric("proxy_consumers") == node.metric("proxy_consumers_limit") == 2)
    gauges = ["proxy_consumers", 'proxy_memory_bytes{purpose="unread"}', 'proxy_memory_bytes{purpose="unwritten"}']
    eventually(lambda: not any(map(node.metric, gauges)))


def test_the_size_of_a_request(node, api, topic):
    assert refusal(api.produce(topic, {"value": "x" * 16 * MIB})) == 413
    assert refusal(api.post("/consumers/any", iter([b" " * MIB, b"{}"]))) == 413
    assert refusal(api.produce(topic, *[{}] * 50_001)) == 400
    assert refusal(api.produce(topic, *[{"headers": [{"key": "a", "value": ""}] * 5}] * 30_000)) == 413
    assert node.kafka.values(topic) == []


def peak_bytes(node):
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) << 10


def test_extreme_bodies_take_little_memory():
    def post(route, body):
        return node.api.post(route, body, {"Content-Type": media("json")})

    with single("127.0.2.4", {}) as node:
        topic = node.api.new_topic()
        node.api.fill(topic, [1])
        v3 = f"{node.api.v3}/topics/{topic}/records"
        crowded = b'{"id":"%d","headers":[' + b",".join([b'["",null]'] * 50_000) + b"]}"
        records = [crowded % number for number in range(30)]
        before = peak_bytes(node)
        for route, body in [
            (f"/topics/{topic}", b'{"records":[%s]}' % re.sub(rb'"id":"\d+",', b"", b",".join(records))),
            (v3, b"".join(records)),
            (f"{v3}:batch", b'{"entries":[%s]}' % b",".join(records)),
            (v3, b"{}" * 4_000_000),
            (f"{node.api.v3}/topics", b'{"replicas_assignments":[%s0]}' % (b"0," * 500_000)),
        ]:
            assert refusal(post(route, body)) == 413, route
        assert peak_bytes(node) - before < 100 * MIB


def test_errors_that_repeat_a_long_text_are_cut(api, topic):
    record = b'{"value":{"type":"JSON","%s":1}}' % (b"\\u0001" * 500)
    lines = api.post(f"{api.v3}/topics/{topic}/records", record * 2000).text.splitlines()
    assert len(lines) == 2000
    assert max(map(len, lines[20:])) < 170


def test_a_response_that_would_be_too_large_stores_nothing(node, api):
    topic = api.new_topic(name=unique().ljust(240, "x"))
    for side in ("key", "value"):
        ok(node.registry.post(f"/subjects/{topic}-{side}/versions", {"schema": '"int"'}, JSON))
    record = b'{"key":{"data":1},"value":{"data":1}}'
    assert refusal(api.post(f"{api.v3}/topics/{topic}/records", record * 50_000)) == 413
    assert node.kafka.values(topic) == []


def test_the_records_of_a_request_and_of_a_poll(api, topic):
    api.fill(topic, range(50_000))
    with api.instance(topic) as instance:
        values = instance.values(1)
        assert len(values) <= 5000
        assert values + instance.values(50_000 - len(values)) == list(range(50_000))


def test_large_records_come_alone_and_a_huge_one_is_omitted(node, api):
    topic = api.new_topic(settings={"max.message.bytes": str(20 * MIB)})
    api.fill(topic, ["x" * (MIB // 3)] * 3 + ["x" * 2 * MIB])
    node.kafka.store(topic, bytes(17 * MIB), b"1")
    with api.instance(topic) as instance:
        first = instance.take(1)
        assert len(first) <= 2
        instance.take(3 - len(first))
        assert list(map(len, instance.values(1))) == [2 * MIB]
        assert instance.values(2) == [{"@omitted": 17 * MIB}, 1]


def test_batches_that_a_worker_unpacks_come_whole_beside_light_ones(node, api):
    light = api.new_topic()
    api.fill(light, [0, 1, 2])
    heavy = [api.new_topic(settings={"max.message.bytes": str(20 * MIB)}) for _ in range(2)]
    for topic in heavy:
        node.kafka.store(topic, b"0", bytes(17 * MIB), b"2", codec="zstd")

    with api.instance() as instance:
        instance.tell("assignments", partitions=place(heavy[0]) + place(light) + place(heavy[1]))
        records = instance.take(9)
    values = [[record["value"] for record in records if record["topic"] == topic] for topic in [light, *heavy]]
    assert values == [[0, 1, 2]] + [[0, {"@omitted": 17 * MIB}, 2]] * 2


def test_a_page_goes_on_with_a_batch_for_an_idle_worker(node, api):
    light = api.new_topic()
    heavy = api.new_topic(name=f"{light}-heavy")
    text = os.urandom(10_000).hex()
    api.fill(light, [0])
    node.kafka.store(heavy, f'"{text}"'.encode(), codec="gzip")

    with api.instance() as instance:
        instance.tell("assignments", partitions=place(light) + place(heavy))
        assert [record["value"] for record in ok(instance.poll())] == [0, text]


def test_an_instance_does_not_lead_a_group_with_too_many_subscribed_topics(node, api, topic):
    with api.instance(topic) as instance:
        assert ok(instance.poll(timeout=1)) == []
        node.kafka.join(instance.group, ["t"] * 200_000)
        eventually(lambda: "exceed 200000 topic names" in instance.poll(timeout=1).text)

        api.fill(topic, [1])
        assert eventually(lambda: (page := instance.poll()).ok and page.json())[0]["value"] == 1


def test_a_leader_pays_for_the_names_that_its_members_subscribe_to():
    def unread_bytes():
        return node.metric('proxy_memory_bytes{purpose="unread"}')

    with single("127.0.2.8", {}) as node:
        with node.api.instance(node.api.new_topic()) as instance:
            assert ok(instance.poll(timeout=1)) == []
            node.kafka.join(instance.group, [f"absent-{number}" for number in range(20_000)], session_ms=300_000)
            eventually(lambda: unread_bytes() > 2 * MIB)
        eventually(lambda: unread_bytes() == 0)


def test_a_full_budget_does_not_look_like_the_end_of_a_topic():
    with single("127.0.2.2", {"thalweg.proxy.memory.bytes": 128 * MIB}) as node:
        topic = node.api.new_topic()
        node.kafka.store(topic, *[b"x" * 900_000] * 2)
        instances = [Instance(node.api, unique(), "one") for _ in range(60)]
        for instance in instances:
            ok(instance.create({"format": "binary"} | MANUAL_COMMITS))
            instance.tell("assignments", partitions=place(topic))

        with ThreadPoolExecutor(len(instances)) as pool:
            for response in pool.map(lambda instance: instance.poll(timeout=1), instances):
                assert response.json() if response.ok else refusal(response) == 50301


def test_waiting_streams_pay_for_a_large_batch_before_they_read_it():
    with single("127.0.2.5", {"thalweg.proxy.memory.bytes": 128 * MIB}) as node, ExitStack() as stack:
        topic = node.api.new_topic(settings={"max.message.bytes": str(20 * MIB)})
        streams = [stack.enter_context(node.api.events(topic)) for _ in range(30)]
        before = peak_bytes(node)
        node.kafka.store(topic, bytes(17 * MIB))

        assert [stream.values(1) for stream in streams] == [[{"@omitted": 17 * MIB}]] * len(streams)
        assert peak_bytes(node) - before < 256 * MIB


def test_an_idle_instance_ends_without_committing_its_last_page():
    def poll_twice():
        """A stall of the machine can end the instance too early."""
        instance = Instance(node.api, unique(), "one")
        ok(instance.create({}))
        node.api.post(f"{instance.path}/subscription", {"topics": [topic]})
        return instance if all(instance.poll(max_bytes=1).ok for _ in range(2)) else None

    with single("127.0.2.2", {"thalweg.proxy.instance.timeout.ms": 1000}) as node:
        topic = node.api.new_topic()
        node.api.fill(topic, [1, 2, 3])
        instance = eventually(poll_twice)
        eventually(lambda: ok(node.api.get(f"{node.api.v3}/consumer-groups/{instance.group}"))["state"] == "EMPTY")
        assert refusal(instance.poll()) == 40403
        assert node.kafka.committed(instance.group, topic) == 1


def test_an_idle_instance_does_not_set_its_successor_back():
    def assign():
        """A stall of the machine can end the instance too early."""
        instance = Instance(node.api, group, unique())
        ok(instance.create({}))
        return node.api.post(f"{instance.path}/assignments", {"partitions": place(topic)}).ok

    with single("127.0.2.3", {"thalweg.proxy.instance.timeout.ms": 3000}) as node:
        group = unique()
        topic = node.api.new_topic()
        node.api.fill(topic, [1, 2, 3])
        eventually(assign)
        node.kafka.commit(group, topic, 3)

        # The gauge follows within a second.
        time.sleep(2)
        eventually(lambda: node.metric("proxy_consumers") == 0)
        assert node.kafka.committed(group, topic) == 3
