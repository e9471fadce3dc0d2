"""The budget for responses, on an instance's node and on a node that relays for it."""

import json
import socket
from contextlib import ExitStack, contextmanager

import pytest

from api import MANUAL_COMMITS, column, ok, place, refusal
from nodes import cluster
from waiting import PATIENCE_SECONDS, eventually

MIB = 1 << 20
BUDGET_BYTES = 32 * MIB
BINARY = MANUAL_COMMITS | {"format": "binary"}
# JSON takes six bytes for each of these.
ESCAPED = "\x01"


@pytest.fixture(scope="module")
def nodes():
    settings = {"thalweg.proxy.memory.bytes": 4 * BUDGET_BYTES, "default.replication.factor": 1}
    with cluster("127.0.14", 2, settings) as nodes:
        yield nodes


@pytest.fixture
def api(nodes):
    return nodes[0].api


@pytest.fixture
def kafka(nodes):
    return nodes[0].kafka


@pytest.fixture
def topic(api):
    return api.new_topic(settings={"max.message.bytes": str(20 * MIB)})


@contextmanager
def unread(node, path, body=""):
    """The connection of a GET whose response the client does not read."""
    with socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(PATIENCE_SECONDS)
        connection.connect((node.host, 8082))
        head = f"GET {path} HTTP/1.1\r\nHost: {node.host}\r\nContent-Length: {len(body)}\r\n\r\n"
        connection.sendall((head + body).encode())
        yield connection


def status_of(connection):
    return int(connection.recv(12, socket.MSG_PEEK).split()[1])


def is_whole(connection):
    """Reads the response. A node that needs its memory closes the connection before the end."""
    response = connection.makefile("rb")
    head = b"".join(iter(response.readline, b"\r\n")).lower()
    length = int(head.split(b"content-length:")[1].split()[0])
    try:
        return len(response.read(length)) == length
    except ConnectionResetError:
        return False


def count_kept(connections):
    """The successful responses that the nodes hold at once."""
    begun = [connection for connection in connections if status_of(connection) == 200]
    return sum(map(is_whole, begun))


def commit_with_metadata(instance, topic, partitions):
    for first in range(0, partitions, 20):
        entry = {"topic": topic, "offset": 0, "metadata": ESCAPED * 4096}
        instance.commit({"offsets": [entry | {"partition": index} for index in range(first, first + 20)]})


def test_a_repeated_partition_has_one_offset(api, topic):
    with api.instance() as instance:
        instance.commit({"offsets": place(topic, offset=4)})
        shown = ok(api.get(f"{instance.path}/offsets", {"partitions": place(topic) * 1000}))
        assert shown == {"offsets": place(topic, offset=5, metadata="")}


def test_offsets_are_paid_for_and_have_a_limit(nodes, api):
    topic = api.new_topic(1400)
    partitions = [{"topic": topic, "partition": index} for index in range(1400)]
    with api.instance() as instance:
        path = f"{instance.path}/offsets"
        commit_with_metadata(instance, topic, len(partitions))
        assert refusal(api.get(path, {"partitions": partitions})) == 422

        # Their response takes 19 MiB.
        some = {"partitions": partitions[:800]}
        assert column(ok(api.get(path, some))["offsets"], "partition") == list(range(800))
        for node in nodes:
            with ExitStack() as stack:
                connections = []
                for _ in range(3):
                    connections.append(stack.enter_context(unread(node, path, json.dumps(some))))
                    assert status_of(connections[-1]) in (200, 503)
                assert count_kept(connections) == 1
    ok(api.delete(f"{api.v3}/topics/{topic}"), 204)


@pytest.mark.parametrize("homes", [[0, 0, 0], [1, 1, 1], [0, 1]], ids=["here", "away", "both"])
def test_waiting_polls_pay_for_their_pages_and_a_refusal_loses_no_record(nodes, kafka, topic, homes):
    with ExitStack() as stack:
        instances = [stack.enter_context(nodes[home].api.instance(settings=BINARY)) for home in homes]
        for instance in instances:
            instance.tell("assignments", partitions=place(topic))
        polls = [unread(nodes[0], f"{instance.path}/records?timeout=60000") for instance in instances]
        connections = [stack.enter_context(poll) for poll in polls]
        # Its page takes 20 MiB.
        kafka.store(topic, bytes(15 * MIB), codec="zstd")

        statuses = list(map(status_of, connections))
        assert set(statuses) <= {200, 503}
        assert count_kept(connections) <= 1
        for instance, status in zip(instances, statuses, strict=True):
            if status == 503:
                page = eventually(lambda instance=instance: instance.poll(timeout=1000) or None)
                assert column(page.json(), "offset") == [0]


def test_a_record_whose_text_exceeds_the_budget_comes_alone(api, kafka, topic):
    values = [ESCAPED * 6 * MIB, "next"]
    for value in values:
        kafka.store(topic, value.encode(), codec="zstd")

    with api.get(f"/topics/{topic}/events?from=earliest&format=string", stream=True) as response:
        # The lines of `requests` take quadratic time.
        text = bytearray()
        chunks = response.iter_content(None)
        while not text.endswith((b'"next"}\n\n', b'again."}\n\n')):
            text += next(chunks)
        events = [json.loads(line[len("data: ") :]) for line in text.splitlines() if line.startswith(b"data: ")]
        assert [event.get("value") for event in events] == values

    with api.instance(topic, {"format": "string"}) as instance:
        first = eventually(lambda: instance.poll() or None)
        assert column(first.json(), "value") == values[:1]
        assert instance.values(1) == values[1:]
