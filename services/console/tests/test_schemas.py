from playwright.sync_api import expect

from applications import avro, with_schema
from browsing import apply, column, command, follow, inspect, review, says
from cluster import thalweg


def test_a_version_is_checked_registered_and_compared(page):
    with_schema("shop", "avro", avro())
    page.goto("/schemas?q=shop")
    follow(page, "shop-value")
    assert column(page, "Topics", 1) == ["shop"]
    follow(page, "Register a version")
    review(page, schema=avro({"name": "gift", "type": "boolean"}))
    says(page, "is not compatible with shop-value under BACKWARD", "no default for the field 'gift'")
    inspect(page, "register-refused")
    review(page, schema="{")
    says(page, "The schema is refused.")
    review(page, schema=avro({"name": "gift", "type": "boolean", "default": False}))
    apply(page, "The schema is registered")
    says(page, "Differences from version 1 to 2")
    expect(page.locator(".added").filter(has_text='"gift"')).to_have_count(1)
    inspect(page, "subject")
    follow(page, "Set compatibility")
    review(page, level="FULL")
    assert command(page) == "thalweg schema level shop-value --set FULL"
    apply(page, "The compatibility is set.")
    assert "FULL" in thalweg("schema level shop-value")
    follow(page, "Set compatibility")
    review(page, level="")
    apply(page, "The compatibility is set.")
    assert "has level BACKWARD" in thalweg("schema level shop-value")


def test_references_lead_both_ways(page):
    thalweg("schema register money - --type protobuf", given='syntax = "proto3"; message Money { int64 cents = 1; }')
    page.goto("/register-schema")
    text = 'syntax = "proto3"; import "money.proto"; message Bill { Money sum = 1; }'
    review(page, subject="bills/all", format="PROTOBUF", schema=text, references="money.proto=money:1")
    apply(page, "The schema is registered")
    follow(page, "money")
    says(page, "Is referenced by")
    follow(page, "bills/all")
    says(page, "Money sum = 1;")
