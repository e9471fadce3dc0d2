"""Records arrive where they belong, as they were, or nothing is written."""

import json

from playwright.sync_api import expect

from applications import fill, read, with_schema, write
from browsing import apply, command, download, inspect, press, review, row, says, upload
from cluster import shell, thalweg

KEYS = [f"k-{n}" for n in range(20)]
OLD_MS = 1_700_000_000_000


def places(topic):
    return {record["key"]: record["partition"] for record in read(topic)}


def lines(records):
    return "".join(json.dumps(record) + "\n" for record in records).encode()


def test_a_copy_into_more_partitions_reaches_the_partitions_of_its_keys(page):
    thalweg("topic create balances balances-2 -p 3 -c cleanup.policy=compact")
    thalweg("produce balances -K :", given="".join(f"{key}:old\n" for key in KEYS))
    expected = places("balances")
    assert set(expected.values()) == {0, 1, 2}
    fill("balances-dead", 1, [{"key": key, "value": None} for key in KEYS])

    page.goto("/topics/balances-dead/copy")
    review(page, to="balances-2")
    shell(command(page))
    press(page, "Edit")
    review(page, to="balances")
    says(page, "The keys choose among its 3 partitions")
    inspect(page, "copy-review")
    apply(page, "Copied 20 records")
    assert {(record["key"], record["partition"]) for record in read("balances")} == set(expected.items())
    assert places("balances-2") == expected

    key = next(key for key in KEYS if expected[key] != 0)
    fill("balances-late", 3, [{"key": key, "value": "late", "partition": 0}])
    page.goto("/topics/balances-late/records/0/0/send")
    review(page, to="balances")
    apply(page, f"The record is in partition {expected[key]}")


def test_a_copy_does_not_put_the_old_value_of_a_key_after_its_new_one(page):
    new, old = {"value": "new", "partition": 0, "timestamp": OLD_MS + 1}, {"value": "old", "partition": 1}
    fill("widened", 2, [{"key": "k", "timestamp": OLD_MS} | it for it in (new, old)], "-c retention.ms=-1")
    thalweg("topic create widened-3 -p 3 -c cleanup.policy=compact")
    page.goto("/topics/widened/copy")
    review(page, to="widened-3")
    says(page, "offset 0 of partition 1", "its key has a newer record in partition 0")
    review(page, partitions="by-key")
    says(page, "out of their order")
    assert not read("widened-3")


def test_a_download_of_three_partitions_goes_into_a_topic_with_one(page):
    fill("broad", 3, [{"key": key, "value": "v", "partition": n % 3} for n, key in enumerate(KEYS)])
    thalweg("topic create one-lane -p 1")
    page.goto("/topics/broad/records")
    files = {"a.jsonl": download(page, "Download as JSON lines"), "a.csv": download(page, "Download as CSV")}
    for name, content in files.items():
        upload(page, "one-lane", name, content)
        says(page, "The keys choose")
        apply(page, "Wrote 20 records")
    assert sorted(record["key"] for record in read("one-lane")) == sorted(KEYS * 2)

    written = lines([{"key": "k", "value": "v", "partition": 2}])
    upload(page, "one-lane", "b.jsonl", written)
    says(page, "Line 1: topic one-lane has no partition 2", "keys choose")
    upload(page, "one-lane", "b.jsonl", written, partitions="by-key")
    apply(page, "Wrote 1 record")


def test_avro_records_come_back_from_csv_with_the_same_bytes_or_not_at_all(page):
    city = {"type": "record", "name": "Place", "fields": [{"name": "city", "type": ["null", "string"]}]}
    with_schema("places", "avro", json.dumps(city))
    thalweg("schema register places-key - --type avro", given='"string"')
    records = [{"key": key, "value": {"city": "Ulm"}} for key in ("plain", "123", '"quoted"', "null")]
    thalweg("produce places --json-lines --schema places-value --key-schema places-key", given=lines(records).decode())
    page.goto("/topics/places/records")
    table = download(page, "Download as CSV")

    upload(page, "places", "places.csv", table, schema="")
    says(page, "Nothing was written. Row 2: it was decoded with a schema")
    upload(page, "places", "places.csv", table + b"0,4\r\n")
    says(page, "Nothing was written. Row 6: it has 2 cells")
    upload(page, "places", "places.csv", table)
    says(page, "What will happen")
    apply(page, "Wrote 4 records")
    stored = [record | {"offset": 0} for record in read("places")]
    assert stored[4:] == stored[:4]


def test_records_older_than_the_retention_get_the_present_time_or_consent(page):
    thalweg("topic create recent")
    old = lines({"value": "v", "timestamp": OLD_MS + n} for n in range(50))
    upload(page, "recent", "old.jsonl", old, timestamps="now")
    says(page, "All get the present time")
    apply(page, "Wrote 50 records")
    assert min(record["timestamp"] for record in read("recent")) > OLD_MS + 50

    upload(page, "recent", "old.jsonl", old)
    says(page, "Some are older than the retention")
    expect(row(page, "Losses", "expired-records")).to_contain_text("50")
    inspect(page, "upload-expired")
    consent = page.get_by_label("I accept the loss expired-records")
    consent.evaluate("box => box.required = false")
    press(page, "Write records")
    says(page, "Accept each kind of loss below. Nothing was changed.")
    assert len(read("recent")) == 50
    consent.check()
    apply(page, "Wrote 50 records")


def test_a_record_that_the_topic_would_refuse_is_named_before_any_is_written(page):
    thalweg("topic create strict -c cleanup.policy=compact -c max.message.bytes=1000")
    good = {"key": "k", "value": "v"}
    for number, (bad, reason) in enumerate(
        [({"value": "v"}, "it has no key"), ({"key": "k", "value": "v" * 1000}, "the topic's max.message.bytes")]
    ):
        upload(page, "strict", "a.jsonl", lines([good, good, bad]))
        says(page, "Nothing was written. Line 3", reason)
        fill(f"lax-{number}", 1, [good, bad])
        page.goto(f"/topics/lax-{number}/copy")
        review(page, to="strict")
        says(page, "Nothing was written. The record at offset 1 of partition 0", reason)
        page.goto("/topics/strict/produce")
        review(page, **bad)
        says(page, "The record is refused", reason)
    assert read("strict") == []


def test_a_live_view_notices_a_topic_that_was_created_again(page):
    fill("phoenix", 1, [{"key": "old"}] * 5)
    page.goto("/topics/phoenix/records?from=live")
    press(page, "Stop")
    thalweg("topic delete phoenix")
    fill("phoenix", 1, [{"key": "first"}, {"key": "second"}])
    page.get_by_role("link", name="Continue").click()
    expect(row(page, "Records", "first")).to_be_visible()
    write("phoenix", [{"key": "third"}])
    says(page, "The topic was deleted and created again.", "second", "third")
    inspect(page, "records-replaced")
