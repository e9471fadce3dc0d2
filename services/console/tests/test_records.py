import csv
import io
import json
import signal
import threading
from functools import partial

import pytest
from playwright.sync_api import expect

from applications import MARKUP, ORDER, PROTO, avro, commit, fill, producer, read, with_schema, write
from browsing import apply, column, command, download, follow, inspect, opens, press, review, row, says, upload
from cluster import PATIENCE_SECONDS, eventually, shell, thalweg

START_MS = 1_790_000_000_000
KEPT = "-c retention.ms=-1"
# `LATER_STEP` in src/records/list.rs.
STEP_MS = 700


def search(page, text):
    page.get_by_label("Text or filter").fill(text)
    press(page, "Search")


def keys(page):
    return column(page, "Records", 4)


def has_slow_step(page):
    requests = page.evaluate("performance.getEntriesByType('resource').map(it => [it.name, it.duration])")
    return any("step=" in address and duration_ms >= STEP_MS for address, duration_ms in requests)


def lists_in_order(page, load, numbers):
    """A step that runs out of time may show its records out of order. Only such an attempt is repeated."""
    expected = [str(number) for number in numbers]
    for _ in range(10):
        load()
        assert sorted(keys(page)) == sorted(expected)
        if keys(page) == expected or not has_slow_step(page):
            break
    assert keys(page) == expected


def contents(topic):
    return [{name: value for name, value in it.items() if name not in ("topic", "offset")} for it in read(topic)]


@pytest.mark.long
def test_a_record_is_found_by_its_key_among_a_million(page):
    fill("million", 6, ({"key": f"k-{n}", "value": f'{{"n":{n}}}'} for n in range(1_000_000)), "-r 1")
    page.goto("/topics/million/records")
    # The script's steps wait, so the search is still running when it is stopped.
    page.route("**/*step=*", lambda _: None)
    search(page, "key = k-123")
    expect(page.get_by_role("progressbar")).to_be_visible()
    inspect(page, "records-searching")
    press(page, "Stop")
    says(page, "% of 1,000,000 offsets")
    page.unroute("**/*step=*")
    follow(page, "Continue")
    says(page, "1 recordSearched all 1,000,000 offsets", '{"n":123}')
    assert keys(page) == ["k-123"]


def test_pages_follow_the_timestamps_over_all_partitions(page):
    def page_through():
        page.goto("/topics/ordered/records")
        for count in (50, 100):
            says(page, f"{count} records")
            follow(page, "More records")
        says(page, "130 recordsNo more records")

    def finish(query):
        page.goto(f"/topics/ordered/records?{query}")
        expect(page.locator("#records")).to_have_attribute("data-state", "finished")

    records = [{"key": str(n), "value": "v", "partition": n * n % 7, "timestamp": START_MS + n} for n in range(130)]
    fill("ordered", 8, records, KEPT)
    lists_in_order(page, page_through, reversed(range(130)))
    for query, expected in [
        (f"from=time&at={START_MS + 120}", range(120, 130)),
        ("from=offset&at=17&partition=0", [119, 126]),
        ("from=oldest&q=key<3", range(3)),
    ]:
        lists_in_order(page, partial(finish, query), expected)
    search(page, "value.a ~ 1")
    says(page, "The filter needs", "at ~ 1")


def test_a_search_needs_no_script(visit):
    fill("plain", 2, [{"key": str(n), "timestamp": START_MS + n} for n in range(60)], KEPT)
    page, seen = visit(java_script_enabled=False), []
    page.goto("/topics/plain/records")
    for _ in range(60):
        seen += keys(page)
        if not page.locator("#next").count():
            break
        page.goto(page.locator("#next").get_attribute("href"))
    assert sorted(map(int, seen)) == list(range(60))


@pytest.mark.parametrize(("kind", "text", "label"), [("avro", avro(), "Avro"), ("protobuf", PROTO, "Protobuf")])
def test_a_record_with_a_schema_is_exact(page, kind, text, label):
    with_schema(kind, kind, text)
    thalweg(f"produce {kind} --schema {kind}-value --guid-header", ORDER.replace("993", "992"))
    page.goto(f"/topics/{kind}/produce")
    review(page, key="a", value=ORDER.replace("9007199254740993", '"many"'))
    says(page, f"The value does not fit {kind}-value:1", "/id")
    review(page, value=ORDER)
    apply(page, "The record is in partition 0, at offset 1.")
    assert thalweg(f"consume {kind} -e --decode").splitlines()[1] == ORDER
    says(page, "2 records", f"{label} · Order{ORDER}", ORDER.replace("993", "992"))
    search(page, "740992")
    says(page, "1 recordSearched all", "9007199254740992")
    search(page, "value.id = 9007199254740993 and value.price > 12345678901234567890.09")
    says(page, "1 recordSearched all")
    follow(page, "1")
    says(page, '"price": 12345678901234567890.10', f"{label}, schema id")
    inspect(page, f"records-{kind}")
    follow(page, "This record's own page")
    inspect(page, f"record-{kind}")
    follow(page, "Bytes")
    says(page, "000000  00 00 00 00")


def test_a_record_that_would_decode_to_many_megabytes_is_shown_as_bytes(page):
    text = f'syntax = "proto3"; message M {{ repeated M all = 1; int32 {"n" * 400} = 2; }}'
    with_schema("swelling", "protobuf", text)
    thalweg("produce swelling --schema swelling-value", "{}")
    frame = read("swelling")[0]["value"]
    value = frame + "\n\0" * 100_000
    write("swelling", [{"key": "large", "value": value}])
    page.goto("/topics/swelling/records/0/1")
    says(page, "It is too large to be decoded here", "thalweg consume swelling --decode")
    page.goto("/topics/swelling/records?q=value.all[0] exists or key = large")
    says(page, "1 recordSearched all")
    lines = page.request.get("/topics/swelling/download?as=decoded&from=oldest").text().splitlines()
    assert [json.loads(it)["value"] for it in lines] == [{"all": [], "n" * 400: 0}, value]


def test_aborted_and_open_records_are_marked_and_not_exported(page):
    thalweg("topic create ledger")
    client = producer(**{"transactional.id": "ledger", "transaction.timeout.ms": 900_000})
    client.init_transactions(PATIENCE_SECONDS)
    for key, end in [("kept", client.commit_transaction), ("dropped", client.abort_transaction), ("pending", None)]:
        client.begin_transaction()
        client.produce("ledger", key=key, value="v")
        client.flush(PATIENCE_SECONDS)
        if end:
            end(PATIENCE_SECONDS)
    page.goto("/topics/ledger/records")
    says(page, "3 records")
    assert column(page, "Records", 5) == ["undecidedv", "abortedv", "v"]
    refused = page.request.get("/topics/ledger/download?from=oldest")
    assert not refused.ok
    assert "A transaction is open at offset 4 of partition 0." in refused.text()
    page.goto("/access/transactions")
    inspect(page, "transactions")
    follow(row(page, "Open transactions", "ledger"), "Abort")
    apply(page, "The transaction is aborted.", confirming="ledger")
    says(page, "No transaction is open")
    page.goto("/topics/ledger/records")
    assert [json.loads(it)["key"] for it in download(page, "Download as JSON lines").splitlines()] == ["kept"]


def test_a_live_view_shows_records_as_they_arrive_and_after_a_pause(page):
    fill("ticker", 3, [{"key": "old"}])
    page.goto("/topics/ticker/records?from=live&q=key != hidden")
    write("ticker", [{"key": "hidden"}, {"key": "first"}])
    expect(row(page, "Records", "first")).to_be_visible()
    press(page, "Stop")
    write("ticker", [{"key": "second"}])
    follow(page, "Continue")
    says(page, "second")
    assert keys(page) == ["second", "first", "old"]


def test_a_live_view_of_a_quiet_topic_waits_for_a_slow_node(page, nodes):
    def check():
        slow.send_signal(signal.SIGSTOP)
        threading.Timer(0.3, slow.send_signal, [signal.SIGCONT]).start()
        page.goto(step)
        assert sorted(keys(page)) == ["0", "1", "2"]

    slow = nodes[3].process
    fill("trickle", 3, [{"key": "old"}])
    page.goto("/topics/trickle/records?from=live")
    press(page, "Stop")
    step = page.get_by_role("link", name="Continue").evaluate("link => link.href")
    write("trickle", [{"key": str(partition), "partition": partition} for partition in range(3)])
    eventually(check)


def test_markup_in_a_record_and_its_headers_stays_text(page):
    fill("markup", 1, [{"key": MARKUP, "value": json.dumps({MARKUP: "\u202e"}), "headers": [(MARKUP, MARKUP)]}])
    page.goto("/topics/markup/records")
    search(page, "onerror=alert(1)></td>")
    follow(page, "0")
    expect(row(page, "Headers", "onerror").get_by_role("cell")).to_have_text([MARKUP, MARKUP])
    assert keys(page) == [MARKUP]
    assert page.locator("main img, main script").count() == 0 and "\u202e" not in page.content()
    page.goto("/topics/markup/produce")
    review(page, key=MARKUP, value=f"\n{MARKUP}\n", headers=f"h={MARKUP}")
    line = command(page)
    press(page, "Edit")
    press(page, "Review")
    apply(page, "at offset 1")
    shell(line)
    by_page, by_command = ({**it, "timestamp": 0} for it in contents("markup")[1:])
    assert by_page == by_command and by_page["value"] == f"\n{MARKUP}\n"


def test_downloads_and_copies_lose_nothing_and_hold_no_formula(page):
    values = [b"\xff\0", "=cmd|' /C calc'!A0", "", None, "007", 'a,"b"\r\nc', "x" * 900_000]
    records = [{"key": "-1", "value": it, "headers": [("h", None)], "partition": n % 2} for n, it in enumerate(values)]
    fill("original", 2, records)
    thalweg("topic create by-lines by-table by-copy by-command -p 2")
    page.goto("/topics/original/records")
    lines, table = download(page, "Download as JSON lines"), download(page, "Download as CSV")
    csv.field_size_limit(1 << 20)
    cells = [cell for cells in csv.reader(io.StringIO(table.decode("utf-8-sig"), newline="")) for cell in cells]
    assert "'-1" in cells and not any(cell.startswith(tuple("=+-@")) for cell in cells)
    for topic, name, content in [("by-lines", "a.jsonl", lines), ("by-table", "a.csv", table)]:
        upload(page, topic, name, content)
        apply(page, "Wrote 7 records.")
    for topic in ("by-command", "by-copy"):
        page.goto("/topics/original/copy")
        review(page, to=topic)
        says(page, "This writes 7 records")
        if topic == "by-command":
            shell(command(page))
    apply(page, "Copied 7 records")
    for topic in ("by-lines", "by-table", "by-copy", "by-command"):
        assert contents(topic) == contents("original"), topic


def test_a_spreadsheet_is_checked_whole_and_encoded(page):
    with_schema("sheet", "avro", avro())
    table = "ID;Price;At;Note\r\n9007199254740993;12345678901234567890.10;2026-01-31T13:45:00.123Z;007\r\n"
    upload(page, "sheet", "orders.csv", (table + "many;1;2026-01-31T13:45:00Z;\r\n").encode("utf-16"))
    says(page, "Nothing was written. Row 3", "/id")
    upload(page, "sheet", "orders.csv", table.encode("utf-16"), key_field="Note")
    says(page, "First records")
    inspect(page, "upload-review")
    apply(page, "Wrote 1 record.")
    assert thalweg("consume sheet -e -k --decode") == f"007\t{ORDER}\n"


def test_no_page_search_or_export_shows_a_masked_field(page):
    with_schema("payments", "avro", avro({"name": "card", "type": "string"}))
    thalweg("produce payments --schema payments-value", ORDER.replace("}", ',"card":"4111-secret"}'))
    write("payments", [{"value": '{"a":{"Card":"4111-secret"}}', "headers": {"card": "4111-secret"}}])
    write("payments", [{"value": "card 4111-secret"}])
    views = [f"records{it}?format={form}" for it in ("", "/0/0", "/0/1", "/0/2") for form in ("", "text", "bytes")]
    for view in [*views, "download?as=csv", "download?as=decoded"]:
        response = page.request.get(f"/topics/payments/{view}")
        assert response.ok and not any(it in response.text() for it in ("4111-", "34 31 31 31", "NDExMS")), view
    for view in ("download?as=lines", "download?as=other&format=bytes", "records/0/1/value"):
        response = page.request.get(f"/topics/payments/{view}")
        assert "4111-" not in response.text() and response.status == (200 if "other" in view else 403), view
    page.goto("/topics/payments/records")
    says(page, '"note":"007","card":"••••"', "masked")
    search(page, "secret")
    says(page, "No record has this text")
    page.goto("/topics/payments/copy")
    review(page, to="payments")
    says(page, "a copy would show them")


def test_events_keep_their_types_in_the_list_in_a_decoded_copy_and_when_sent_again(page):
    events = [
        {"type": "record", "name": name, "fields": [{"name": "order", "type": "long"}]}
        for name in ("Paid", "Cancelled")
    ]
    with_schema("typed", "avro", json.dumps(events))
    thalweg("schema register typed-key - --type avro", given='"string"')
    page.goto("/topics/typed/produce")
    assert json.loads(page.locator("[name=value]").input_value()) == {"order": 0}
    inspect(page, "produce-sample")
    key = "tenant-eu-west/" * 6 + "17"
    review(page, key=key, value='{"Cancelled": {"order": 17}}')
    apply(page, "at offset 0")
    says(page, "Avro · Cancelled", key)
    inspect(page, "records-types")

    decoded = download(page, "Download as JSON lines, decoded")
    assert decoded.decode() == thalweg("consume typed -e --decode --json")
    for lines in (decoded, download(page, "Download as JSON lines")):
        upload(page, "typed", "typed.jsonl", lines)
        apply(page, "Wrote 1 record")
    upload(page, "typed", "typed.jsonl", decoded, schema="")
    says(page, "Line 1: it was decoded with a schema, and would be written as JSON text")
    upload(page, "typed", "typed.jsonl", decoded, schema="", as_json=True)
    says(page, "decoded keys and values lose their schemas")
    page.goto("/topics/typed/records/0/0")
    follow(page, "Send again")
    review(page)
    inspect(page, "send-again")
    shell(command(page))
    apply(page, "at offset 4")
    first, *copies = [it | {"timestamp": 0} for it in contents("typed")]
    assert copies == [first] * 4


def test_numbers_bare_messages_columns_and_offsets_are_readable(page):
    with_schema("numbered", "avro", '"long"')
    schema_id = json.loads(thalweg("schema show numbered-value --json"))["id"]
    # These eight bytes are also that schema's id, and a valid payload.
    number = schema_id << 24 | 0x818101
    write("numbered", [{"key": number.to_bytes(8), "value": b"\x08\x96\x01\x12\x05\x0a\x03Ann"}])
    page.goto(f"/topics/numbered/records?q=key%3D{number}&format=protobuf&columns=1,value.2.1,gone")
    assert [column(page, "Records", at) for at in range(4, 8)] == [[f"int64{number}"], ["150"], ["Ann"], ["–"]]
    inspect(page, "records-columns")
    opens(page, "/topics/numbered/records/0/0", "As Protobuf", '"1": 150')
    inspect(page, "record-protobuf")

    commit("counters", "numbered", [1])
    opens(page, "/topics/__consumer_offsets/records?q=key.group%3Dcounters", '"topic":"numbered"', '"offset":1')
    inspect(page, "records-offsets")


def test_only_allowed_fields_are_shown(page):
    fill("patients", 1, [{"key": "Ann", "value": '{"name": "Ann", "ward": "north"}', "headers": {"by": "Ann"}}])
    for address in ("records", "records/0/0", "records?columns=name,ward,key,header.by", "download?as=decoded"):
        shown = page.request.get(f"/topics/patients/{address}").text()
        assert "north" in shown and "Ann" not in shown
