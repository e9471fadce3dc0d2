"""Spaces, a topic's users, the flow, and dead letters."""

import json

from confluent_kafka import AcknowledgeType, ShareConsumer
from playwright.sync_api import expect

from applications import MARKUP, commit, consuming, fill, read
from browsing import apply, column, command, follow, inspect, opens, review, row, says
from cluster import BOOTSTRAP, eventually, shell, thalweg


def test_a_space_is_made_changed_and_obeyed(page):
    thalweg("topic create mall.old -p 9")
    page.goto("/spaces")
    follow(page, "Create space")
    bounds = "partitions=1..4\nretention.ms=..30d"
    review(page, name="mall", owner=MARKUP, defaults="retention.ms=1d", bounds=bounds, max_bytes="5GiB")
    says(page, "bound retention.ms: ..2592000000", "topic mall.old has 9")
    inspect(page, "space-review")
    apply(page, "Space mall is created.")
    says(page, MARKUP, "of 5.0 GiB", "Some topics do not fit")
    inspect(page, "space")

    follow(page, "Change")
    review(page, owner="Checkout", defaults="", deletions="refused")
    shell(command(page))
    space = json.loads(thalweg("space describe mall --json"))["status"]["space"]
    assert (space["owner"], space["is_protected"], "defaults" in space) == ("Checkout", True, False)

    page.goto("/create-topic")
    review(page, name="mall.wide", partitions=5)
    says(page, "Space mall bounds partitions to 1..4")
    page.goto("/spaces")
    expect(row(page, "Spaces", "mall")).to_contain_text("Protected")
    inspect(page, "spaces")


def test_writers_and_readers_are_named_and_drawn(page):
    for topic, count in [("flow.orders", 900), ("flow.payments", 40), ("flow.mails", 5)]:
        fill(topic, 1, [{"value": "v" * 100}] * count)
        commit("flow.archive", topic, [1])
    commit("flow.billing", "flow.orders", [1])

    opens(page, "/topics/flow.orders/users", "ANONYMOUS", "rdkafka@127.0.0.1")
    inspect(page, "topic-users")
    opens(page, "/topics/flow.orders/records/0/0", "Written by", "ANONYMOUS", "producer id")
    opens(page, "/flow?topics=flow.", "ANONYMOUS", "flow.mails", "flow.billing", "reads 3 topics")
    assert page.locator(".flow path").count() == 3 + 4
    inspect(page, "flow")
    follow(page, "Usage")
    assert "ANONYMOUS" in column(page, "Accounts", 2)
    inspect(page, "usage")


def reject_all(group, topic, count):
    own = {"group.id": group, "share.acknowledgement.mode": "explicit"}
    client = ShareConsumer({"bootstrap.servers": BOOTSTRAP} | own)
    client.subscribe([topic])

    def step():
        for record in client.poll(0.5):
            client.acknowledge(record, AcknowledgeType.REJECT)
        assert len(read(f"dlq.{group}")) == count

    eventually(step)
    client.close()


def test_chosen_dead_letters_go_back_once(page):
    fill("chores", 1, [{"key": f"k{n}", "value": json.dumps({"n": n}), "headers": {"trace": "t"}} for n in range(4)])
    thalweg("topic create dlq.helpers -c errors.deadletterqueue.group.enable=true")
    queue = "errors.deadletterqueue.topic.name=dlq.helpers errors.deadletterqueue.copy.record.enable=true"
    headers = "thalweg.deadletterqueue.copy.headers.enable=true"
    thalweg(f"config set group helpers share.auto.offset.reset=earliest {queue} {headers}")
    reject_all("helpers", "chores", 4)

    page.goto("/groups/helpers")
    follow(page, "Dead letters")
    follow(row(page, "Letters", "offset 1"), "Send back")
    review(page)
    says(page, "This writes 1 letter of dlq.helpers to chores.")
    apply(page, "Sent 1 letter back.")
    page.goto("/groups/helpers/letters?sent=1")
    expect(row(page, "Letters", "offset 1")).to_contain_text("Sent")
    inspect(page, "dead-letters")

    page.goto("/groups/helpers/retry")
    review(page, filter="offset < 3")
    inspect(page, "retry-review")
    apply(page, "Sent 2 letters back.")
    retried = read("chores")[4:]
    assert [record["key"] for record in retried] == ["k1", "k0", "k2"]
    assert all(record["headers"] == [{"key": "trace", "value": "t"}] for record in retried)
    assert "would send 1 letter" in thalweg("group retry helpers")


def test_a_running_group_is_moved_past_a_record(page):
    fill("stuck", 1, [{"value": "v"}] * 5)
    commit("stubborn", "stuck", [2])
    with consuming("stubborn", "stuck", handles=lambda _: False):
        opens(page, "/groups/stubborn", "Stable")
        follow(page, "Reset offsets")
        review(page, to="shift", number=1, running=True)
        says(page, "It will skip 1 record.", "Its members lose their partitions")
        apply(page, "The offsets in 1 partition are reset.", confirming="stubborn")
        (lag,) = json.loads(thalweg("group lag stubborn --json"))["groups"]
        assert lag["partitions"][0]["committed"] == 3
