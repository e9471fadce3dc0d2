"""The document that a node serves, and a tour of all its operations."""

import os

import pytest
from openapi_spec_validator import validate

from api import MANUAL_COMMITS, column, media, ok, place, refusal, unique
from contract import Contract, require
from waiting import eventually

CLUSTER = "/v3/clusters/{cluster}"
TOPIC = CLUSTER + "/topics/{topic}"
GROUP = CLUSTER + "/consumer-groups/{group}"
INSTANCE = "/consumers/{group}/instances/{instance}"


@pytest.fixture
def contract(api):
    return Contract(api, ok(api.get("/openapi.json")))


def test_the_document_is_valid(contract):
    validate(contract.document)


def test_errors_meet_the_document(api, contract, topic):
    for code, response in [
        (404, api.get("/nothing")),
        (405, api.delete("/brokers")),
        (404, api.get("/v3/clusters/another/topics")),
        (404, api.get(f"{api.v3}/brokers/9")),
        (404, api.get(f"{api.v3}/consumer-groups/unknown")),
        (40403, api.get(f"{api.v3}/topics/unknown")),
        (40002, api.post(f"{api.v3}/topics", {"topic_name": topic})),
        (40002, api.call("PUT", f"{api.v3}/topics/{topic}/configs/retention.ms", {"value": "soon"})),
        (400, api.delete(f"{api.v3}/acls")),
    ]:
        assert refusal(response) == code, response.url
        require(contract.paths["/"]["get"]["responses"]["default"], response.headers, response.json())


def test_each_operation_meets_the_document(contract, nodes):
    topic = unique()
    [cluster] = column(contract.call("get", "/v3/clusters")["data"], "cluster_id")
    contract.names = {
        "cluster": cluster,
        "topic": topic,
        "partition": 0,
        "broker": 1,
        "group": unique(),
        "instance": "one",
    }
    create_topic(contract, topic)
    produce(contract)
    consume(contract, topic)
    change_settings(contract, TOPIC + "/configs", "retention.ms")
    change_settings(contract, CLUSTER + "/brokers/{broker}/configs", "max.connections")
    change_settings(contract, CLUSTER + "/broker-configs", "log.retention.ms")
    change_acls(contract, topic)
    begin_slow_move(contract, nodes, topic)

    for path in sorted(path for method, path in contract.untried if method == "get"):
        shown = contract.call("get", path)
        assert not isinstance(shown, dict) or shown.get("data") != [], f"an empty list proves nothing: {path}"

    contract.call("delete", INSTANCE + "/subscription")
    contract.call("post", INSTANCE + "/assignments", {"partitions": place(topic)})
    contract.call("delete", INSTANCE)
    contract.call("delete", TOPIC)
    assert not contract.untried


def create_topic(contract, topic):
    wish = {"topic_name": topic, "replicas_assignments": [{"partition_id": 0, "broker_ids": [1]}]}
    contract.call("post", CLUSTER + "/topics", wish | {"validate_only": True})
    contract.call("post", CLUSTER + "/topics", wish)
    assert contract.call("patch", TOPIC, {"partitions_count": 2})["partitions_count"] == 2
    assert "READ" in contract.call("get", TOPIC, params="include_authorized_operations=true")["authorized_operations"]


def produce(contract):
    """Six records for the first partition."""
    records = [{"key": None, "value": 1, "partition": 0, "headers": [{"key": "h", "value": None}]}]
    for path in ["/topics/{topic}", "/topics/{topic}/partitions/{partition}"]:
        contract.call("post", path, {"records": records}, headers={"Content-Type": media("json")})
    for method in ["post", "put"]:
        contract.call(method, "/topics/{topic}/raw", b"not JSON", params="partition=0")
    record = {
        "partition_id": 0,
        "key": {"type": "STRING", "data": "k"},
        "value": {"type": "AVRO", "schema": '"int"', "data": 1},
    }
    contract.call("post", TOPIC + "/records", record)
    contract.call(
        "post", TOPIC + "/records:batch", {"entries": [{"id": "a", **record}, {"id": "b", "partition_id": 9}]}
    )


def consume(contract, topic):
    partitions = {"partitions": place(topic)}
    contract.call("post", "/consumers/{group}", {"name": "one", "format": "json"} | MANUAL_COMMITS)
    contract.call("post", INSTANCE + "/subscription", {"topics": [topic]})
    contract.call("post", INSTANCE + "/positions", {"offsets": place(topic, offset=1)})
    contract.call("post", INSTANCE + "/positions/end", partitions)
    contract.call("post", INSTANCE + "/positions/beginning", partitions)
    assert contract.call("get", INSTANCE + "/records")

    contract.call("post", INSTANCE + "/offsets", {"offsets": place(topic, offset=1, metadata="note")})
    assert contract.call("get", INSTANCE + "/offsets", partitions)["offsets"] == place(topic, offset=2, metadata="note")
    assert contract.call("get", GROUP + "/lag-summary")["total_lag"] == 4
    [contract.names["consumer"]] = column(contract.call("get", GROUP + "/consumers")["data"], "consumer_id")


def change_settings(contract, path, name):
    def listed():
        return [one["value"] for one in contract.call("get", path)["data"] if one["name"] == name]

    contract.names["name"] = name
    before = listed()
    contract.call("put", path + "/{name}", {"value": "7200000"})
    assert contract.call("get", path + "/{name}")["value"] == "7200000"
    contract.call("post", path + ":alter", {"data": [{"name": name, "value": "9000000"}]})
    assert listed() == ["9000000"]
    contract.call("delete", path + "/{name}")
    assert listed() == before


def change_acls(contract, topic):
    path = CLUSTER + "/acls"
    rule = {
        "resource_type": "TOPIC",
        "resource_name": topic,
        "pattern_type": "LITERAL",
        "principal": "User:ann",
        "host": "*",
        "permission": "ALLOW",
    }
    # The list below shows that a refused batch has created nothing.
    mixed = [rule | {"operation": "DELETE"}, rule | {"operation": "DELETE", "principal": "ann"}]
    assert contract.api.post(f"{contract.api.v3}/acls:batch", {"data": mixed}).status_code == 400
    contract.call("post", path, rule | {"operation": "READ"})
    contract.call("post", path + ":batch", {"data": [rule | {"operation": "WRITE"}]})
    eventually(lambda: set(column(contract.call("get", path, params=rule)["data"], "operation")) == {"READ", "WRITE"})
    assert (
        contract.api.delete(f"{contract.api.v3}/acls", params=rule | {"operation": "READ", "principal": ""}).status_code
        == 400
    )
    assert column(contract.call("delete", path, params=rule | {"operation": "READ"})["data"], "operation") == ["READ"]


def begin_slow_move(contract, nodes, topic):
    nodes[0].kafka.store(topic, *[os.urandom(500_000)] * 8)
    nodes[0].thalweg(f"reassign start --topic {topic}:0 --replicas 2 --throttle 1kB --no-wait")
    path = f"{contract.api.v3}/topics/{topic}/partitions/0/reassignment"
    eventually(lambda: all(node.api.get(path).ok for node in nodes))
