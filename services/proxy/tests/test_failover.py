"""Nodes that die or freeze under their clients."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager, suppress

import requests

from api import Instance, column, ok, page_of, place, refusal, unique
from nodes import cluster, load_balancer, three
from waiting import eventually

PARTITIONS = 3
PRODUCERS = 6
# A dead node's instance keeps its partitions until its session ends.
SHORT_SESSIONS = {"group.min.session.timeout.ms": 3000, "group.max.session.timeout.ms": 3000}


def answered(response):
    """A passing failure must have the status 5xx."""
    if response.status_code >= 500:
        response.raise_for_status()
    return response


class Traffic:
    def __init__(self, api, topic):
        self.api = api
        self.topic = topic
        self.instance = Instance(api, unique(), "one")
        self.page = 0
        self.acknowledged = {}
        self.delivered = set()

    def produce(self):
        """No value is sent twice, so only the proxy can repeat one."""
        records = [{"value": unique(), "partition": partition} for partition in range(PARTITIONS)]
        outcomes = ok(answered(self.api.produce(self.topic, *records)))["offsets"]
        for record, outcome in zip(records, outcomes, strict=True):
            assert outcome["error"] is None, outcome
            self.acknowledged[record["value"]] = (outcome["partition"], outcome["offset"])

    def consume(self):
        response = answered(self.instance.poll(timeout=200, after=self.page))
        if response.status_code == 404:
            self.page = 0
            self.instance.create({})
        elif response.status_code == 409:
            self.api.post(f"{self.instance.path}/subscription", {"topics": [self.topic]})
        else:
            self.delivered.update(column(ok(response), "value"))
            self.page = page_of(response)

    def await_progress(self):
        earlier = set(self.acknowledged)
        eventually(lambda: len(self.delivered - earlier) > 10 * PARTITIONS * PRODUCERS)


@contextmanager
def repeating(step, threads):
    def repeat():
        while not stop.wait(0.01):
            with suppress(requests.RequestException):
                step()

    stop = threading.Event()
    with ThreadPoolExecutor(threads) as pool:
        tasks = [pool.submit(repeat) for _ in range(threads)]
        try:
            yield
        finally:
            stop.set()
            for task in tasks:
                task.result()


def test_each_acknowledged_record_is_stored_once_and_is_delivered():
    with three("127.0.4", SHORT_SESSIONS) as nodes, load_balancer("127.0.4.10", nodes) as api:
        traffic = Traffic(api, api.new_topic(PARTITIONS))
        with repeating(traffic.consume, 1):
            with repeating(traffic.produce, PRODUCERS):
                for node in nodes:
                    traffic.await_progress()
                    with node.killed():
                        traffic.await_progress()
            eventually(lambda: traffic.delivered >= traffic.acknowledged.keys())
        records = [record for index in range(PARTITIONS) for record in nodes[0].kafka.stored(traffic.topic, index)]

    stored = {record.value().decode().strip('"'): (record.partition(), record.offset()) for record in records}
    assert len(stored) == len(records), "a record is stored twice"
    assert not traffic.acknowledged.items() - stored.items()
    assert not traffic.delivered - stored.keys()


def test_an_instance_leaves_a_frozen_leader_for_its_successor():
    with three("127.0.5", {}) as (first, second, _):
        topic = second.api.new_topic_on(1, 2, 3)
        instance = Instance(second.api, unique(), "one")
        ok(instance.create({"auto.offset.reset": "earliest", "auto.commit.enable": "false"}))
        instance.tell("assignments", partitions=place(topic))
        assert instance.values(1) == ["old"]

        first.process.send_signal(signal.SIGSTOP)
        eventually(lambda: second.api.produce(topic, {"value": "new"}).ok)
        assert instance.values(1) == ["new"]
        first.process.send_signal(signal.SIGCONT)


def test_a_frozen_node_gives_up_an_instance_that_was_created_again():
    with three("127.0.5", {}) as (first, second, _):
        original = Instance(first.api, unique(), "one")
        ok(original.create({}))
        original.tell("assignments", partitions=place(first.api.new_topic()))

        first.process.send_signal(signal.SIGSTOP)
        successor = original.through(second.api)
        eventually(lambda: successor.poll().status_code == 404)
        ok(successor.create({}))
        first.process.send_signal(signal.SIGCONT)

        eventually(lambda: first.api.get(f"{original.path}/assignments").json() == {"partitions": []})


def test_a_change_that_waits_at_a_frozen_node_reaches_the_successor():
    with three("127.0.5", {}) as (first, second, _):
        topic = second.api.new_topic()
        original = Instance(first.api, unique(), "one")
        ok(original.create({}))

        first.process.send_signal(signal.SIGSTOP)
        successor = original.through(second.api)
        eventually(lambda: successor.poll().status_code == 404)
        ok(successor.create({}))
        threading.Timer(1, first.process.send_signal, [signal.SIGCONT]).start()
        original.tell("subscription", topics=[topic])

        assert ok(second.api.get(f"{successor.path}/subscription")) == {"topics": [topic]}


def test_one_of_two_nodes_does_not_take_the_other_ones_instance_for_ended():
    with cluster("127.0.5", 2, {}) as (first, second):
        instance = Instance(first.api, unique(), "one")
        ok(instance.create({}))

        first.process.send_signal(signal.SIGSTOP)
        eventually(lambda: ok(second.api.get("/brokers"))["brokers"] == [2])
        assert refusal(second.api.get(f"{instance.path}/assignments")) == 50301

        first.process.send_signal(signal.SIGCONT)
        eventually(lambda: second.api.get(f"{instance.path}/assignments").ok)


def test_an_offline_partition_leaves_memory_for_other_topics():
    with three("127.0.6", {"thalweg.proxy.memory.bytes": 128 << 20}) as (first, _, third):
        api = first.api
        healthy = api.new_topic_on(1)
        offline = api.new_topic_on(3)
        with ThreadPoolExecutor(20) as pool, third.killed():
            writes = [pool.submit(api.post, f"/topics/{offline}/raw", bytes(1_000_000)) for _ in range(20)]
            assert "unwritten records" in next(as_completed(writes)).result().text
            api.fill(healthy, [1])
