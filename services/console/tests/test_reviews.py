"""A review is the plan of a dry run."""

import json
import time

import pytest
from playwright.sync_api import expect

from applications import commit, fill
from browsing import apply, column, command, follow, inspect, opens, press, review, row, says
from cluster import eventually, member, shell, thalweg

HOUR_MS = 3_600_000


def partitions(topic):
    return json.loads(thalweg(f"topic describe {topic} --json"))["topics"][0]["partitions"]


def has_no_review(page):
    expect(page.locator("button[value=apply]")).to_have_count(0)


def test_maintenance_names_what_a_stop_takes_offline(page):
    thalweg("topic create a-pair -p 3 -r 2")
    thalweg("topic create a-trio -p 1 -r 3 -c min.insync.replicas=3")
    on_node = [f"a-pair-{it['partition']}" for it in partitions("a-pair") if 2 in it["replicas"]]
    page.goto("/nodes/2/maintenance")
    says(page, "Stopping it takes", *on_node, "so that writes fail: a-trio-0")
    assert "You can stop it" not in page.content()
    inspect(page, "maintenance-review")
    try:
        warning = shell(f"{command(page)} 2>&1")
        assert "warning: stopping node 2 takes" in warning and on_node[0] in warning
        assert "below min.insync.replicas: a-trio-0" in warning
        opens(page, "/nodes/2", "Do not stop it yet.", on_node[0])
        inspect(page, "node-in-maintenance")
    finally:
        thalweg("node maintenance 2 off")
        thalweg("topic delete a-pair a-trio")


@pytest.mark.long
def test_maintenance_beside_a_dead_voter_names_the_metadata(page, nodes):
    with nodes[3].killed():
        opens(page, "/nodes/2/maintenance", "the metadata has no majority")
    eventually(lambda: thalweg("cluster health"))


def test_lists_times_and_durations_are_read_as_people_write_them(page):
    now_ms = int(time.time()) * 1000
    records = [{"partition": n, "timestamp": now_ms - hours * HOUR_MS} for n in (1, 2, 12) for hours in (3, 2, 0)]
    fill("thirteen", 13, records, "-r 1")
    page.goto("/topics/thirteen/records?partition=1&from=oldest")
    printed = column(page, "Records", 1)[1]
    for at, first in [("1h", "2"), (printed, "1"), (now_ms // 1000 - 9000, "1")]:
        page.goto("/topics/thirteen/trim")
        review(page, at=at, partitions="1 2")
        says(page, "What will happen")
        assert [column(page, "First offsets", number) for number in (1, 3)] == [["1", "2"], [first] * 2], at
    inspect(page, "trim-review")
    opens(page, f"/topics/thirteen/records?q=timestamp >= {printed} and partition = 12", "2 records")

    page.goto("/topics/thirteen/alter")
    review(page, key="retention.ms", value="30d")
    assert command(page) == "thalweg topic alter thirteen --set retention.ms=2592000000"
    thalweg("topic delete thirteen")


def test_nothing_that_is_typed_is_ignored(page):
    now_ms = int(time.time()) * 1000
    fill("timed", 1, [{"timestamp": now_ms - hours * HOUR_MS} for hours in (3, 2, 0)])
    commit("timers", "timed", [3])
    page.goto("/groups/timers/reset")
    review(page, at="1h")
    says(page, "It will read 1 record again.")
    for address, choice in [("groups/timers/reset", {"to": "earliest"}), ("topics/timed/trim", {"before": "end"})]:
        page.goto(address)
        review(page, at="1h", **choice)
        says(page, "would have no effect with these choices")
        has_no_review(page)
    for fields, words in [({"offset": 50000}, "The time is missing"), ({"at": 4_000_000_000}, "lies in the future")]:
        page.goto("/topics/timed/trim")
        review(page, **fields)
        says(page, words)


def test_back_returns_to_the_form_as_it_was_sent(page):
    fill("returning", 3, [{"partition": 1}])
    for form, fields in [
        ("trim", {"before": "offset", "offset": "1", "partitions": "1"}),
        ("produce", {"key": "6b", "value": "76", "bytes": "hex"}),
    ]:
        page.goto(f"/topics/returning/{form}")
        review(page, **fields)
        says(page, "What will happen")
        page.go_back()
        for name, value in fields.items():
            expect(page.locator(f"[name={name}]")).to_have_value(value)


def test_a_setting_is_changed_where_it_is_set(page):
    key = "log.retention.ms"
    page.goto(f"/nodes/2/alter?key={key}")
    review(page, value="20d")
    says(page, f"On node 1, 2, 3, {key} changes from 168 of log.retention.hours to 1728000000")
    thalweg(f"config set broker 2 {key}=864000000")
    try:
        opens(page, f"/nodes/2/settings?q={key}", "This node")
        follow(row(page, "Settings", "This node"), "Change")
        review(page, value="30d")
        assert command(page) == f"thalweg config set broker 2 {key}=2592000000"
        press(page, "Edit")
        review(page, **{"for": "all"})
        says(page, f"On node 1, 3, {key} changes", f"On node 2, {key} stays 864000000")
        inspect(page, "setting-review")
    finally:
        thalweg(f"config unset broker 2 {key}")


def test_balancing_returns_the_leaders_too(page):
    def strays():
        return [it for it in partitions("drifting") if it["leader"] != it["replicas"][0]]

    thalweg("topic create drifting -p 6")
    thalweg("node maintenance 2 on")
    thalweg("node maintenance 2 off")
    assert strays()
    opens(page, "/balance", "Balancing begins with")
    inspect(page, "balance-review")
    assert "drifting-" in thalweg("cluster balance --dry-run")
    apply(page, "Balancing has begun.")

    def check():
        assert not strays()

    eventually(check)
    thalweg("cluster balance")


def test_a_review_promises_nothing_that_the_broker_refuses_or_changes(page):
    fill("states", 1, [{"key": "k"}], "-c cleanup.policy=compact")
    thalweg("topic create stamped -c message.timestamp.type=LogAppendTime")
    for address, fields, words, is_refused in [
        ("topics/states/trim", {"before": "end"}, "cannot be trimmed", True),
        ("access/set-quota", {"user": "newcomer", "request_percent": -5}, "Cannot change the quota", True),
        ("access/create-user", {"name": "newcomer", "mechanism": "SCRAM-SHA-256"}, "cannot log in with it here", False),
        ("topics/states/copy", {"to": "stamped"}, "all get the time at which they are written", False),
    ]:
        page.goto(address)
        review(page, **fields)
        says(page, words)
        expect(page.locator("button[value=apply]")).to_have_count(0 if is_refused else 1)
    assert "cannot be trimmed" in shell("! thalweg topic trim states --before end --dry-run 2>&1")


def test_the_review_of_a_trim_leaves_no_deletion_in_the_audit_log(page):
    def deletions():
        return thalweg("audit --topic untouched --action delete_records --json").splitlines()

    def check():
        assert [json.loads(event)["details"]["start_offsets"] for event in deletions()] == ["0:1"]

    fill("untouched", 1, [{"value": "v"}])
    page.goto("/topics/untouched/trim")
    review(page, before="end")
    apply(page, "Deleted 1 offset", confirming="untouched")
    eventually(check)


@pytest.mark.long
def test_a_node_without_a_vote_is_led_to_its_removal(page, nodes):
    with member(nodes[1].folder.parent, 4):
        opens(page, "/nodes/4", "Decommission")
        follow(page, "Decommission")
        apply(page, "Node 4", confirming="4")
        says(page, "It is empty. Stop it, and then choose Forget.", "thalweg audit --node 4")
        inspect(page, "node-empty")
    says(page, "It is empty and stopped.")
    follow(page, "Forget")
    says(page, "the audit events of node 4")
    inspect(page, "forget-review")
    page.get_by_label("I accept the loss").check()
    apply(page, "Node 4 is no longer in the cluster.", confirming="4")
    opens(page, "/access/audit", "Events of node 4 are missing.", "It was forgotten.")
