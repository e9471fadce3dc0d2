"""A client of the proxy. It repeats no request."""

import base64
import json
import uuid
from contextlib import contextmanager
from functools import cached_property, partialmethod

import requests

from waiting import PATIENCE_SECONDS, eventually

V2 = "application/vnd.kafka.v2+json"
MANUAL_COMMITS = {"auto.commit.enable": False}
LATEST = {"auto.offset.reset": "latest"}


def media(form):
    return f"application/vnd.kafka.{form}.v2+json"


def unique():
    return f"test-{uuid.uuid4().hex[:12]}"


def b64(data):
    return base64.b64encode(data).decode()


def ok(response, status=200):
    assert response.status_code == status, f"{response.request.method} {response.url}: {response.text[:500]}"
    return response.json() if response.content else None


def refusal(response):
    """The error's code, which must begin with the status."""
    assert not response.ok, response.text[:500]
    error = response.json()
    assert error["message"] and str(error["error_code"])[:3] == str(response.status_code)
    return error["error_code"]


def column(rows, name):
    return [row[name] for row in rows]


def page_of(response):
    return response.headers["Thalweg-Page"]


def place(topic, **more):
    return [{"topic": topic, "partition": 0, **more}]


class Api:
    def __init__(self, url, **options):
        self.url = url
        self.options = options

    def call(self, method, path, body=None, headers=None, **options):
        usual = {} if body is None else {"Content-Type": "application/json" if path.startswith("/v3") else V2}
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        options = {"timeout": PATIENCE_SECONDS} | self.options | options
        return requests.request(method, self.url + path, data=data, headers=usual | (headers or {}), **options)

    get = partialmethod(call, "GET")
    post = partialmethod(call, "POST")
    delete = partialmethod(call, "DELETE")

    @cached_property
    def v3(self):
        return f"/v3/clusters/{ok(self.get('/v3/clusters'))['data'][0]['cluster_id']}"

    def new_topic(self, partitions=1, settings=None, name=None):
        configs = [{"name": key, "value": value} for key, value in (settings or {}).items()]
        wish = {"topic_name": name or unique(), "partitions_count": partitions, "configs": configs}
        return ok(self.post(f"{self.v3}/topics", wish), 201)["topic_name"]

    def new_topic_on(self, *node_ids):
        """One partition, which the first of these nodes leads. It has the record "old"."""
        wish = {"topic_name": unique(), "replicas_assignments": [{"partition_id": 0, "broker_ids": node_ids}]}
        name = ok(self.post(f"{self.v3}/topics", wish), 201)["topic_name"]
        self.fill(name, ["old"])
        return name

    def produce(self, topic, *records, form="json", **fields):
        return self.post(f"/topics/{topic}", {"records": records, **fields}, {"Content-Type": media(form)})

    def fill(self, topic, values, partitions=1):
        records = [{"value": value, "partition": index % partitions} for index, value in enumerate(values)]
        assert not any(column(ok(self.produce(topic, *records))["offsets"], "error"))

    @contextmanager
    def instance(self, topic=None, settings=None, group=None):
        instance = Instance(self, group or unique(), unique())
        ok(instance.create(settings or {}))
        try:
            if topic:
                instance.tell("subscription", topics=[topic])
            yield instance
        finally:
            self.delete(instance.path)

    @contextmanager
    def events(self, topic, query="", last_id=None):
        with self.get(f"/topics/{topic}/events?{query}", headers={"Last-Event-ID": last_id}, stream=True) as response:
            assert response.headers["Content-Type"] == "text/event-stream", response.text
            # Dropping it would close the connection.
            events = Events(response)
            yield events


class Instance:
    def __init__(self, api, group, name):
        self.api = api
        self.group = group
        self.name = name
        self.path = f"/consumers/{group}/instances/{name}"

    def through(self, api):
        return Instance(api, self.group, self.name)

    def create(self, settings):
        usual = {"name": self.name, "format": "json", "auto.offset.reset": "earliest"}
        return self.api.post(f"/consumers/{self.group}", usual | settings)

    def tell(self, route, **body):
        ok(self.api.post(f"{self.path}/{route}", body), 204)

    def poll(self, timeout=PATIENCE_SECONDS * 500, **query):
        return self.api.get(f"{self.path}/records", params={"timeout": timeout, **query})

    def take(self, count, **query):
        records = []
        while len(records) < count:
            page = ok(self.poll(**query))
            assert page, f"only {len(records)} of {count} records have come"
            records += page
        return records

    def values(self, count, **query):
        return column(self.take(count, **query), "value")

    def commit(self, body=None):
        ok(self.api.post(f"{self.path}/offsets", body))

    def partitions(self):
        return column(ok(self.api.get(f"{self.path}/assignments"))["partitions"], "partition")


class Events:
    def __init__(self, response):
        self.lines = response.iter_lines(chunk_size=None)
        self.last_id = self.next_block()["id"]

    def next_block(self):
        lines = iter(self.lines.__next__, b"")
        return dict(line.decode().split(": ", 1) for line in lines if not line.startswith(b":"))

    def next(self, name=None):
        event = eventually(self.next_block)
        assert event.get("event") == name, event
        self.last_id = event.get("id", self.last_id)
        return json.loads(event["data"])

    def values(self, count):
        return [self.next()["value"] for _ in range(count)]
