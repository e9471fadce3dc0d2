"""Pages say what is unknown, and changes do what their reviews showed."""

import pytest
from playwright.sync_api import expect

from applications import commit, consuming, fill, producer, read, write
from browsing import apply, command, follow, inspect, opens, press, review, row, says
from cluster import PATIENCE_SECONDS, console, eventually, shell, thalweg

RECORDS = [{"value": "v"}] * 5


def test_a_trim_a_copy_and_a_reset_keep_their_reviewed_offsets(page):
    fill("moving", 1, RECORDS)
    thalweg("topic create moved")
    commit("movers", "moving", [0])
    for address, fields, outcome, name in [
        ("topics/moving/copy", {"to": "moved"}, "Copied 5 records", None),
        ("groups/movers/reset", {"to": "latest"}, "are reset", "movers"),
        ("topics/moving/trim", {"before": "end"}, "Deleted 15 offsets", "moving"),
    ]:
        page.goto(address)
        review(page, **fields)
        says(page, "What will happen")
        write("moving", RECORDS)
        apply(page, outcome, confirming=name)
    assert len(read("moving")) == len(read("moved")) == 5
    assert "moving-0 had 5 records deleted unread" in thalweg("group lag movers")


def test_a_reset_to_an_offset_that_is_gone_is_reviewed_again(page):
    fill("shrinking", 1, RECORDS)
    commit("ahead", "shrinking", [9])
    opens(page, "/groups/ahead", "beyond the end of shrinking-0")
    page.goto("/groups/ahead/reset")
    review(page, to="earliest")
    says(page, "9 records again")
    thalweg("topic trim shrinking --before 3")
    page.get_by_label("to confirm").fill("ahead")
    press(page, "Reset offsets")
    says(page, "This is no longer what you reviewed.", "6 records again")


def test_a_topic_that_was_created_again_is_reviewed_again(page):
    thalweg("topic create reborn")
    opens(page, "/topics/reborn/delete", "What will happen")
    thalweg("topic delete reborn")
    fill("reborn", 1, RECORDS)
    page.get_by_label("to confirm").fill("reborn")
    press(page, "Delete topic")
    says(page, "This is no longer what you reviewed. Nothing was changed.")
    inspect(page, "review-again")
    assert len(read("reborn")) == 5
    apply(page, "is deleted", confirming="reborn")


def test_a_group_is_told_the_records_that_its_lag_omits(page):
    fill("parcels", 3, [{"value": "v", "partition": 1 + n % 2} for n in range(100)])
    commit("sorters", "parcels", [0, 10])
    thalweg("topic trim parcels:1 --before end")
    forgetful = producer(**{"transactional.id": "forgetful", "transaction.timeout.ms": 600_000})
    forgetful.init_transactions(PATIENCE_SECONDS)
    forgetful.begin_transaction()
    forgetful.produce("parcels", "open", partition=0)
    forgetful.flush(PATIENCE_SECONDS)
    with consuming("sorters", "parcels", handles=lambda _: False):
        opens(
            page,
            "/groups/sorters",
            "open transaction in parcels-0",
            "missed 40 records of parcels-1",
            "no commit in parcels-2",
            "≥ 1",
        )
        inspect(page, "group-omissions")
        opens(page, "/groups?q=sorters", "40 deleted unread")
    notes = [line for line in thalweg("group lag sorters").splitlines() if line.startswith("note:")]
    assert [note.split()[1] for note in notes] == ["parcels-2", "parcels-1", "parcels-0"]
    forgetful.abort_transaction(PATIENCE_SECONDS)


def test_a_setting_of_the_nodes_is_changed_and_no_secret_is_shown(page):
    page.goto("/nodes/2")
    follow(page, "Settings")
    expect(page.get_by_label("This cluster")).to_have_text("Cluster Production <east>")
    expect(page.get_by_label("This cluster")).to_have_css("background-color", "rgb(180, 35, 24)")
    opens(page, "/nodes/2/settings?q=oidc", "Secret", "preferred_username")
    assert "with+signs" not in page.content()
    inspect(page, "node-settings")
    page.goto("/nodes/2/settings?q=log.retention.ms")
    follow(row(page, "Settings", "log.retention.ms").first, "Change")
    review(page, value=864_000_000)
    apply(page, "is changed", confirming="log.retention.ms")
    opens(page, "/nodes/3/settings?q=log.retention.ms", "864000000", "All nodes")
    page.goto("/nodes/2/alter?key=log.retention.ms")
    page.get_by_label("Remove the value instead").check()
    review(page)
    shell(command(page))
    assert "864000000" not in thalweg("config get broker default")


@pytest.mark.long
def test_without_a_majority_nothing_unknown_is_shown_as_none(page, visit, nodes):
    fill("stranded", 3, RECORDS)
    commit("stranded", "stranded", [0])
    leaving = visit()
    cookies = leaving.context.cookies()
    with nodes[2].killed(), nodes[3].killed():
        for name, address, words, lie in [
            ("overview", "/", ["Nodes down: node 2, node 3", "nobody leads it", "Unknown"], "No group lags"),
            ("nodes", "/nodes", ["Down"], "Not available"),
            ("groups", "/groups", ["Groups may be missing", "Unknown"], "No groups yet"),
            ("group", "/groups/stranded", ["Not available"], "There is no group"),
            ("topics", "/topics?q=stranded", ["without leader", "≥"], "In sync"),
            ("consumers", "/topics/stranded/consumers", ["Unknown"], "No group reads"),
            ("records", "/topics/stranded/records", ["are missing here"], "No records yet"),
        ]:
            opens(page, address, *words)
            assert lie not in page.get_by_role("main").inner_text()
            inspect(page, f"minority-{name}")
        press(leaving, "Log out")
        says(leaving, "The other nodes do not know yet")
    eventually(lambda: thalweg("cluster health"))

    def is_refused():
        leaving.context.add_cookies(cookies)
        assert leaving.request.get(f"{console(2)}/topics", max_redirects=0).status == 303

    eventually(is_refused)
