"""Consumers of a log that has lost its end, or whose records cannot be read."""

import os
import shutil
import signal
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition

from api import LATEST, MANUAL_COMMITS, place, refusal
from nodes import single
from waiting import PATIENCE_SECONDS, eventually


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    return tmp_path_factory.mktemp("store")


@pytest.fixture(scope="module")
def tiered(store):
    settings = {
        "remote.log.storage.system.enable": "true",
        "thalweg.remote.url": f"file://{store}",
        "log.initial.task.delay.ms": 0,
        "log.retention.check.interval.ms": 300,
    }
    with single("127.0.10.2", settings) as node:
        yield node


def test_a_stream_resumes_where_the_log_has_lost_its_end(tmp_path):
    data, snapshot = tmp_path / "data", tmp_path / "snapshot"
    with single("127.0.10.1", {"log.dirs": data}) as node:
        api = node.api
        longer, shorter = api.new_topic(), api.new_topic()
        for topic in (longer, shorter):
            api.fill(topic, ["kept"])
        node.process.send_signal(signal.SIGSTOP)
        shutil.copytree(data, snapshot)
        node.process.send_signal(signal.SIGCONT)

        last_ids = {}
        for topic in (longer, shorter):
            api.fill(topic, ["lost"] * 3)
            with api.events(topic, "from=earliest") as events:
                # The last event is in the middle of a batch.
                events.values(3)
            last_ids[topic] = events.last_id
        with node.killed():
            shutil.rmtree(data)
            snapshot.rename(data)

        for topic, later in [(longer, [1, 2, 3]), (shorter, [1])]:
            api.fill(topic, later)
            with api.events(topic, last_id=last_ids[topic]) as events:
                assert events.values(1) == [1]


def test_a_start_at_the_end_and_a_groups_offset_notice_lost_records(tmp_path):
    data, snapshot = tmp_path / "data", tmp_path / "snapshot"
    with single("127.0.10.1", {"log.dirs": data}) as node:
        api = node.api
        topic = api.new_topic()
        api.fill(topic, ["kept"])
        node.process.send_signal(signal.SIGSTOP)
        shutil.copytree(data, snapshot)
        node.process.send_signal(signal.SIGCONT)

        api.fill(topic, ["lost"] * 2)
        with api.events(topic) as events, api.instance(settings=LATEST) as instance:
            instance.tell("assignments", partitions=place(topic))
        with node.kafka.consumer(instance.group) as consumer:
            start = consumer.committed([TopicPartition(topic, 0)], PATIENCE_SECONDS)
        with node.killed():
            shutil.rmtree(data)
            snapshot.rename(data)

        # In a cluster, the group's offsets can outlive the records.
        with node.kafka.consumer(instance.group) as consumer:
            consumer.commit(offsets=start, asynchronous=False)
        api.fill(topic, [1, 2, 3])
        with api.events(topic, last_id=events.last_id) as events, api.instance(topic, group=instance.group) as later:
            assert events.values(3) == later.values(3) == [1, 2, 3]


def test_a_stream_resumes_at_its_offset_after_an_unknown_epoch(api, topic):
    api.fill(topic, [1, 2])
    with api.events(topic, "from=earliest") as events:
        events.values(1)
    with api.events(topic, last_id=events.last_id.split(".")[0] + ".999999") as events:
        assert events.values(1) == [2]


def test_a_hanging_store_does_not_look_like_the_end_of_a_topic(tiered, store):
    api = tiered.api
    topic = api.new_topic(settings={"remote.storage.enable": "true", "segment.bytes": 1 << 20, "local.retention.ms": 1})
    tiered.kafka.store(topic, *[os.urandom(900_000)] * 3)
    eventually(lambda: not list(Path(tiered.folder.name).rglob(f"{topic}-0/{0:020}.log")))
    with tiered.killed():
        # Opening a pipe waits for a writer.
        for segment in [file for file in store.rglob("*") if file.is_file() and file.stat().st_size > 900_000]:
            segment.unlink()
            os.mkfifo(segment)

    with api.instance(settings={"format": "binary"} | MANUAL_COMMITS) as instance:
        instance.tell("assignments", partitions=place(topic))
        response = instance.poll(timeout=1)
        assert refusal(response) == 50301
        assert "cannot read its records" in response.text
