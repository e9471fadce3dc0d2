"""Work that loses its partition's leader, and records that only the remote store has."""

import json
import signal
import threading
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from applications import fill, read
from browsing import apply, column, download, opens, press, review, says, upload
from cluster import eventually, thalweg

pytestmark = pytest.mark.long

COUNT = 100_000


def led_by_node_2(topic, count=0):
    fill(topic, 1, ({"key": str(n), "value": "v"} for n in range(count)))
    eventually(lambda: thalweg(f"elect {topic}:0 --to 2"))


def keys(topic):
    return [int(record["key"]) for record in read(topic)]


def has_records(topic):
    assert json.loads(thalweg(f"topic describe {topic} --json"))["topics"][0]["partitions"][0]["end_offset"] > 0


@contextmanager
def killing(node, moment):
    """Kills a node when `moment` returns, and starts it again after the block."""
    killer = threading.Thread(target=lambda: (moment(), node.kill()))
    killer.start()
    try:
        yield
    finally:
        killer.join()
        node.start()
        node.await_ready()
        eventually(lambda: thalweg("cluster health"))


def test_a_search_outlasts_its_leader(page, nodes):
    # The page's own step must not reach the end.
    led_by_node_2("searched", 10 * COUNT)
    page.route("**/*step=*", lambda _: None)
    page.goto("/topics/searched/records?from=oldest&q=99999")
    press(page, "Stop")
    page.unroute("**/*step=*")
    with nodes[2].killed():
        for _ in range(100):
            if not page.locator("#next").count():
                break
            page.get_by_role("link", name="Continue").click()
            expect(page.locator("#stop")).to_be_hidden()
        found = column(page, "Records", 4)
        if "are missing here" in page.content():
            assert "Searched all" not in page.content()
            opens(page, "/topics/searched/records?from=oldest&q=99999", "Search")
            says(page, "Searched all")
            found = column(page, "Records", 4)
    assert found == [str(n) for n in range(10 * COUNT) if "99999" in str(n)]
    eventually(lambda: thalweg("cluster health"))


def test_a_copy_outlasts_the_leader_of_both_topics(page, nodes):
    led_by_node_2("copied-from", COUNT)
    led_by_node_2("copied-to")
    page.goto("/topics/copied-from/copy")
    review(page, to="copied-to")
    with killing(nodes[2], lambda: eventually(lambda: has_records("copied-to"))):
        apply(page, "Copied 100,000 records")
    assert keys("copied-to") == list(range(COUNT))


def test_an_upload_outlasts_its_leader(page, nodes):
    led_by_node_2("uploaded")
    upload(page, "uploaded", "a.jsonl", "".join(f'{{"key":"{n}"}}\n' for n in range(COUNT)).encode())
    says(page, "What will happen")
    with killing(nodes[2], lambda: eventually(lambda: has_records("uploaded"))):
        apply(page, "Wrote 100,000 records")
    assert keys("uploaded") == list(range(COUNT))


def test_a_trim_that_loses_its_leader_is_done_or_says_that_it_is_not(page, nodes):
    led_by_node_2("trimmed", 10)
    page.goto("/topics/trimmed/trim")
    review(page, before="offset", offset=4)
    page.get_by_label("to confirm").fill("trimmed")
    nodes[2].process.send_signal(signal.SIGSTOP)
    with killing(nodes[2], lambda: threading.Event().wait(1)):
        press(page, "Delete records")
        expect(page.locator(".outcome:visible, .notice.bad").first).to_be_visible()
        is_done = "Deleted 4 offsets" in page.content()
    assert keys("trimmed") == list(range(4 if is_done else 0, 10))


def test_records_that_only_the_store_has_are_searched_and_downloaded(page):
    def has_left_the_drives():
        page.goto("/topics/cold")
        assert page.get_by_role("columnheader", name="First local offset").count()
        assert column(page, "Partitions", 10) not in (["0"], ["Unknown"])

    options = "-c remote.storage.enable=true -c local.retention.ms=1 -c segment.bytes=1048576"
    fill("cold", 1, [{"key": f"k-{n}", "value": "v" * 100_000} for n in range(40)], options)
    eventually(has_left_the_drives)
    page.goto("/topics/cold/records?q=key = k-0")
    says(page, "1 recordSearched all 40 offsets")
    page.goto("/topics/cold/records")
    assert len(download(page, "Download as JSON lines").splitlines()) == 40
    thalweg("topic delete cold")
