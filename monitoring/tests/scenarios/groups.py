"""Groups and transactions in trouble."""

from contextlib import suppress
from itertools import cycle

from confluent_kafka import KafkaException, Producer, TopicPartition

from ..applications import consuming, create_topic, member, properties
from ..cluster import thalweg, top_names
from ..site import Site
from ..support import PATIENCE_SECONDS, eventually, repeating


def lagging_group(site: Site) -> None:
    """Who lags?"""
    who = {"group": "billing", "topic": "invoices"}
    lagging = site.alert("GroupLagging", **who)
    create_topic("invoices", [[2, 3, 1]])
    thalweg(f"produce invoices {'invoice ' * 1000}")
    thalweg("consume invoices --group billing -n 300")
    lagging.fires()
    assert site.panel_names("groups", "Most records behind", **who) == 700
    site.panel_names("groups", "Most time behind", **who)
    top_names("groups", **who, lag_records=700)
    with consuming("billing", "invoices"):
        lagging.ends()


def records_beyond_the_lag(site: Site) -> None:
    """One partition has lost its records, one has no commit, and one has an open transaction."""
    who = {"group": "dispatchers", "topic": "labels"}
    alerts = [site.alert(f"Group{name}", **who) for name in ("MissedRecords", "NotCommitting", "AwaitsTransaction")]
    create_topic("labels", [[2, 3, 1]] * 3)
    for partition in (0, 1):
        thalweg(f"produce labels -p {partition} a b c")
    thalweg("group reset-offsets dispatchers --topic labels:0,2 --to-earliest --execute")
    thalweg("topic trim labels:0 --before end")
    producer = Producer(properties("labeller", transactional_id="labeller", transaction_timeout_ms=5000))
    producer.init_transactions(PATIENCE_SECONDS)
    producer.begin_transaction()
    producer.produce("labels", b"never committed", partition=2)
    producer.flush(PATIENCE_SECONDS)

    with member("dispatchers", enable_auto_commit=False) as consumer:
        consumer.subscribe(["labels"])
        with repeating(lambda: consumer.poll(0.5), 0):
            for alert in alerts:
                alert.fires()
    thalweg("txn abort labeller")
    eventually(lambda: thalweg("group delete dispatchers"))
    for alert in alerts:
        alert.ends()


def rebalancing_group(site: Site) -> None:
    rebalancing = site.alert("GroupRebalancing", group="search")

    def join_and_leave() -> None:
        with member("search", group_protocol="consumer", enable_auto_commit=False) as consumer:
            consumer.subscribe(["queries"])
            consumer.poll(1)

    create_topic("queries", [[1, 2, 3]])
    with repeating(join_and_leave, 0):
        rebalancing.fires()
    rebalancing.ends()


def hanging_transaction(site: Site) -> None:
    hanging = site.alert("TransactionHanging", instance=site.nodes[1].instance)
    create_topic("refunds", [[1, 2, 3]])
    producer = Producer(properties("refunder", transactional_id="refunder", transaction_timeout_ms=5000))
    producer.init_transactions(PATIENCE_SECONDS)
    producer.begin_transaction()
    producer.produce("refunds", b"never committed")
    producer.flush(PATIENCE_SECONDS)
    hanging.fires()
    thalweg("txn abort refunder")
    hanging.ends()


def abandoned_groups(site: Site) -> None:
    """An application uses a new group for each task, and leaves large offset metadata in it."""
    alerts = [site.alert(f"StateMemory{name}") for name in ("FillingUp", "Low", "Exhausted")]
    create_topic("tasks", [[1, 2, 3]] * 6)
    offsets = [TopicPartition("tasks", partition, 0, "x" * 30000) for partition in range(6)]
    names = cycle(f"task-{number}" for number in range(100))

    def run_task() -> None:
        with member(next(names)) as consumer, suppress(KafkaException):
            consumer.commit(offsets=offsets, asynchronous=False)

    def delete_groups() -> None:
        if groups := [word for word in thalweg("group list").split() if word.startswith("task-")]:
            thalweg(f"group delete {' '.join(groups)}")

    with repeating(run_task, 0.15):
        for alert in alerts:
            alert.fires()
    eventually(delete_groups)
    for alert in alerts:
        alert.ends()
    thalweg("topic delete tasks")
