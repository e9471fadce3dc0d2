import json

from playwright.sync_api import expect

from applications import avro, commit, fill, producer, repeating, with_schema
from browsing import apply, command, follow, inspect, opens, press, review, row, says, token
from cluster import eventually, shell, thalweg


def test_a_user_with_rights_to_one_topic_sees_nothing_else(visit):
    fill("mine", 1, [{"value": "visible"}])
    with_schema("classified", "avro", avro())
    thalweg("produce classified treasure")
    commit("classified-readers", "mine", [0])
    commit("shared", "mine", [0])
    commit("shared", "classified", [0])
    thalweg("user create ann", given="ann-password")
    thalweg("acl grant ann --topic mine --group shared --consume")
    page = visit("ann", "ann-password")
    page.goto("/")
    expect(page.get_by_role("navigation", name="Sections").get_by_role("link")).to_have_text(
        ["Topics", "Groups", "Schemas", "Teams"]
    )
    expect(page.get_by_role("table").get_by_role("row")).to_have_count(2)
    inspect(page, "one-topic")
    opens(page, "/topics/mine/consumers", "shared")
    # Every page that a link leads to, and those that none does.
    closed = "nodes nodes/1 balance access access/rules access/roles access/check access/quotas access/clients"
    closed += " access/audit topics/mine/settings topics/mine/produce topics/mine/delete groups/shared/delete"
    seen, queue = set(), ["topics?internal=1", "topics/classifie", "access/transactions", *closed.split()]
    while queue and len(seen) < 300:
        seen.add(address := queue.pop())
        response = page.goto(f"/{address}")
        assert "classified" not in page.content() and "rack-" not in page.content(), address
        assert (response.status == 403) == (address in closed.split()), address
        links = page.locator("a[href]").evaluate_all("all => all.map(it => it.getAttribute('href'))")
        queue += {it for it in links if not any(word in it for word in ("#", "sort=", "download", "/value"))} - seen
    assert {"groups/shared", "topics/mine/records/0/0"} <= seen
    for address in ("", "/records", "/records/0/0", "/download", "/settings", "/consumers"):
        response = page.request.get(f"/topics/classified{address}")
        assert response.status == 404 and "treasure" not in response.text()
    for address in ("/groups/classified-readers", "/schemas/classified-value"):
        assert page.request.get(address).status == 404
    for address, form in [
        ("/create-topic", {"name": "forged"}),
        ("/access/grant", {"user": "ann", "type": "topic", "name": "*", "operation": "all"}),
        ("/topics/mine/copy", {"to": "mine"}),
    ]:
        assert page.request.post(address, form=form | {"token": token(page), "step": "apply"}).status == 403


def test_users_rules_and_roles_change_and_the_audit_log_names_who_did_it(page, visit):
    fill("sales.eu", 1, [{"value": "figures"}])
    page.goto("/access/create-user")
    review(page, name="bob")
    for label in ("Password", "Password again"):
        page.get_by_label(label, exact=True).fill("bob-password")
    apply(page, "User bob is created.")
    bob = visit("bob", "bob-password")
    page.goto("/access/grant-to-role")
    review(page, role="analyst", name="sales.*")
    assert command(page) == "thalweg role grant analyst --topic 'sales.*' --operation read"
    apply(page, "Role analyst is changed.")
    follow(page, "Add member")
    review(page, user="bob")
    apply(page, "Role analyst is changed.")
    inspect(page, "role")
    opens(bob, "/topics/sales.eu/records", "figures")

    question = "/access/check?user=bob&type=topic&name=sales.eu&operation="
    opens(page, question + "describe", "Yes, bob may do that.", "topic sales.*", "analyst")
    inspect(page, "check")
    opens(page, question + "write", "No, bob may not do that.", "No rule allows it.")
    page.goto("/access/grant")
    review(page, user="bob", permission="deny", name="sales.eu", host="127.0.0.1")
    apply(page, "The rule is added.")
    opens(bob, "/topics/sales.eu/records", "You lack the right Read on topic sales.eu.")
    opens(page, question + "read&address=127.0.0.1", "No, bob", "The rules below deny it", "127.0.0.1")
    opens(page, question + "read&address=10.0.0.1", "Yes, bob")
    page.goto("/access/rules?q=bob")
    follow(row(page, "Rules", "deny"), "Revoke")
    shell(command(page) + " --dry-run")
    apply(page, "The rule is revoked.", confirming="bob")
    page.goto("/access/roles/analyst/delete")
    apply(page, "Role analyst is deleted.", confirming="analyst")
    assert "bob" not in thalweg("acl list")

    opens(page, "/access/audit?user=admin&action=user", "user.set", "user bob")
    page.get_by_label("Category").select_option("access")
    page.get_by_label("User").fill("bob")
    press(page, "Show")
    says(page, "access.deny", "sales.eu")
    (event,) = [
        it for it in map(json.loads, thalweg("audit --action user.set --json").splitlines()) if "bob" in str(it)
    ]
    assert (event["client"]["principal"], event["client"]["listener"]) == ("User:admin", "service:console")


def test_a_quota_is_set_and_deleted(page):
    page.goto("/access/set-quota")
    review(page, user="carl", produce="10MiB")
    assert command(page) == "thalweg quota set --user carl --produce 10MiB"
    apply(page, "The quota is set.")
    assert "10.0 MiB/s" in thalweg("quota list")
    inspect(page, "quotas")
    follow(row(page, "Quotas", "carl"), "Delete")
    apply(page, "The quota is deleted.", confirming="carl")
    assert "carl" not in thalweg("quota list")


def test_a_failing_client_is_named_with_its_error(page):
    thalweg("topic create narrow -c max.message.bytes=100")
    client = producer(**{"client.id": "importer"})
    with repeating(lambda: (client.produce("narrow", "v" * 1000), client.flush(5))):
        page.goto("/access/clients")
        expect(row(page, "Failing clients", "importer")).to_contain_text("MESSAGE_TOO_LARGE")
        expect(row(page, "Busiest clients", "importer")).to_be_visible()
        inspect(page, "clients")
    eventually(lambda: thalweg("cluster health"))
