#!/usr/bin/env python3
"""Checks that a schema registry behaves like Confluent's.

    registry_accept.py URL [BOOTSTRAP] [--only PREFIX,...] [--skip PREFIX,...] [--list] [--verbose]

URL is the registry, for example http://127.0.0.1:8081 or http://user:password@127.0.0.1:8081. With BOOTSTRAP, the
plaintext Kafka listener of its cluster, the groups `topic` and `validation` run too. A check is named GROUP.NAME.

The registry must have its defaults (BACKWARD, READWRITE) and may hold other subjects. Use a registry for tests: the
checks leave subjects behind, change the global level for a moment, and `topic` writes to `_schemas`.

The expected answers are those of Confluent Schema Registry 8.3.1, community edition. A check marked `documented`
needs a paid edition, and rests on documentation alone. RP, KP and AP are the issue trackers of
redpanda-data/redpanda, Aiven-Open/karapace and Apicurio/apicurio-registry. A check that names an issue owes its
case to that report. Confluent's registry is confluentinc/schema-registry, by Confluent, Inc.; its answers were observed
while it ran on a Thalweg broker.

The last line is "N of M right". The exit status is 0 if all are right, 1 if not, and 2 if nothing could be tried.
"""

import argparse
import base64
import gzip
import hashlib
import http.client
import json
import random
import socket
import struct
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, NamedTuple
from urllib.parse import quote, unquote, urlsplit

MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"
AVRO, PROTOBUF, JSON = "AVRO", "PROTOBUF", "JSON"
ANSWER_SECONDS_MAX = 30
INVALID_RECORD = 87


# ---- The frame ----


class Wrong(Exception):
    """The registry's answer is not Confluent's."""


class Check(NamedTuple):
    name: str
    run: Callable
    source: str
    documented: bool

    @property
    def needs_broker(self):
        return self.name.startswith(("topic.", "validation."))


CHECKS = []


def check(name, source="", documented=False):
    def add(run):
        CHECKS.append(Check(name, run, source, documented))

    return add


def same(seen, expected, what="the answer"):
    if seen != expected or type(seen) is not type(expected):
        raise Wrong(f"{what} is {seen!r:.600}, expected {expected!r:.600}")


def holds(condition, complaint):
    if not condition:
        raise Wrong(complaint)


def has(seen, **members):
    """The answer has these members, and perhaps others."""
    for name, expected in members.items():
        same(seen.get(name), expected, f"`{name}`")


def soon(attempt, seconds=15):
    """Repeats `attempt` until it is right, for what a registry learns in the background."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except Wrong:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def compact(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def body(schema, kind=AVRO, **members):
    """A request that carries a schema. Avro is the default, so its type is left out, as serializers do."""
    request = {"schema": schema if isinstance(schema, str) else json.dumps(schema)}
    return request | ({} if kind == AVRO else {"schemaType": kind}) | members


def reference(name, subject, version=1):
    return {"name": name, "subject": subject, "version": version}


def escaped(subject):
    return quote(subject, safe="")


class Answer(NamedTuple):
    status: int
    media_type: str
    text: str


class Registry:
    """One check's view of the registry. `subject` and `token` are the check's own."""

    def __init__(self, url, bootstrap):
        self.url = urlsplit(url)
        self.bootstrap = bootstrap
        self.token = "t" + uuid.uuid4().hex[:12]
        self.subject = f"{self.token}-value"

    def send(self, method, path, request=None, headers=None):
        sent = {"Accept": f"{MEDIA_TYPE}, application/json"}
        if request is not None:
            sent["Content-Type"] = MEDIA_TYPE
            request = request if isinstance(request, bytes) else compact(request).encode()
        if self.url.username:
            credentials = f"{unquote(self.url.username)}:{unquote(self.url.password or '')}"
            sent["Authorization"] = "Basic " + base64.b64encode(credentials.encode()).decode()
        sent = {name: value for name, value in (sent | (headers or {})).items() if value is not None}
        kind = http.client.HTTPSConnection if self.url.scheme == "https" else http.client.HTTPConnection
        connection = kind(self.url.hostname, self.url.port, timeout=ANSWER_SECONDS_MAX)
        try:
            connection.request(method, self.url.path.rstrip("/") + path, request, sent)
            response = connection.getresponse()
            media_type = response.getheader("Content-Type", "").split(";")[0].strip()
            return Answer(response.status, media_type, response.read().decode())
        finally:
            connection.close()

    def text(self, method, path, request=None, headers=None):
        answer = self.send(method, path, request, headers)
        holds(answer.status == 200, f"{method} {path}: {answer.status} {answer.text:.300}")
        return answer.text

    def get(self, path):
        return json.loads(self.text("GET", path))

    def post(self, path, request):
        return json.loads(self.text("POST", path, request))

    def put(self, path, request):
        return json.loads(self.text("PUT", path, request))

    def delete(self, path):
        return json.loads(self.text("DELETE", path))

    def refuses(self, code, method, path, request=None):
        """The HTTP status is the code's first three digits. Returns the message."""
        answer = self.send(method, path, request)
        complaint = f"{method} {path}: {answer.status} {answer.text:.300}, expected error {code}"
        holds(answer.status == int(str(code)[:3]), complaint)
        error = json.loads(answer.text)
        holds(isinstance(error, dict) and error.get("error_code") == code, complaint)
        holds(isinstance(error.get("message"), str), complaint)
        return error["message"]

    def path(self, subject=None):
        return f"/subjects/{escaped(subject or self.subject)}"

    def register(self, schema, kind=AVRO, subject=None, query="", **members):
        return self.post(f"{self.path(subject)}/versions{query}", body(schema, kind, **members))["id"]

    def rejects(self, code, schema, kind=AVRO, subject=None, **members):
        return self.refuses(code, "POST", f"{self.path(subject)}/versions", body(schema, kind, **members))

    def look_up(self, schema, kind=AVRO, subject=None, query="", **members):
        return self.post(self.path(subject) + query, body(schema, kind, **members))

    def versions(self, subject=None, query=""):
        return self.get(f"{self.path(subject)}/versions{query}")

    def version(self, version="latest", subject=None, query=""):
        return self.get(f"{self.path(subject)}/versions/{version}{query}")

    def configure(self, subject=None, **settings):
        return self.put(f"/config/{escaped(subject or self.subject)}", settings)

    def set_mode(self, mode, subject=None, query=""):
        return self.put(f"/mode/{escaped(subject or self.subject)}{query}", {"mode": mode})

    def is_compatible(self, schema, kind=AVRO, subject=None, version="/latest", **members):
        path = f"/compatibility{self.path(subject)}/versions{version}"
        return self.post(path, body(schema, kind, **members))["is_compatible"]

    def fresh(self, size=0):
        """An Avro schema that no registry has seen. All sizes are compatible with each other."""
        return record(*(field(f"f{n}", "int", default=0) for n in range(size)), name=self.token)

    def fill(self, count, subject=None):
        return [self.register(self.fresh(size), subject=subject) for size in range(count)]


def verdicts(name, kind, *cases, source=""):
    """Each case is (old, new, levels): "B" if BACKWARD allows the change, "F" if FORWARD does. FULL needs both."""

    @check(name, source)
    def run(r):
        for number, (old, new, expected) in enumerate(cases, 1):
            subject = f"{r.token}-{number}"
            r.register(old, kind, subject)
            seen = ""
            for level in ("BACKWARD", "FORWARD"):
                r.configure(subject, compatibility=level)
                seen += level[0] if r.is_compatible(new, kind, subject) else ""
            same(seen, expected, f"the verdict of case {number}")
            r.configure(subject, compatibility="FULL")
            if expected == "BF":
                r.register(new, kind, subject)
            else:
                r.rejects(40901, new, kind, subject)


def invalid(name, kind, *schemas, source=""):
    @check(name, source)
    def run(r):
        for number, schema in enumerate(schemas, 1):
            r.rejects(42201, schema, kind, f"{r.token}-{number}")


def valid(name, kind, *schemas, source=""):
    @check(name, source)
    def run(r):
        for number, schema in enumerate(schemas, 1):
            subject = f"{r.token}-{number}"
            identity = r.register(schema, kind, subject)
            has(r.look_up(r.version(1, subject)["schema"], kind, subject), id=identity)


def stored_as(name, kind, *cases, source="", query=""):
    """Each case is (text sent, text stored). The stored text decides a schema's GUID."""

    @check(name, source)
    def run(r):
        for number, (sent, stored) in enumerate(cases, 1):
            identity = r.register(sent, kind, f"{r.token}-{number}", query)
            same(r.get(f"/schemas/ids/{identity}")["schema"], stored, f"the text of case {number}")


def identities(name, kind, *cases, source="", query=""):
    """Each case is (one text, another, whether they get one id)."""

    @check(name, source)
    def run(r):
        for number, (one, other, expected) in enumerate(cases, 1):
            first = r.register(one, kind, f"{r.token}-{number}a", query)
            second = r.register(other, kind, f"{r.token}-{number}b", query)
            same(first == second, expected, f"'one id for both' in case {number}")


# ---- Schemas ----


def field(name, kind, **members):
    return {"name": name, "type": kind, **members}


def record(*fields, name="Gauge", **members):
    return {"type": "record", "name": name, **members, "fields": list(fields)}


def holding(kind, **members):
    return record(field("level", kind, **members))


def enum(*symbols, name="Trend", **members):
    return {"type": "enum", "name": name, "symbols": list(symbols), **members}


def logical(kind, name, **members):
    return {"type": kind, "logicalType": name, **members}


def proto(text, syntax=3, package="river"):
    return f'syntax = "proto{syntax}";\npackage {package};\n{text}\n'


def gauge(fields, more="", syntax=3):
    return proto(f"message Gauge {{ {fields} }}\n{more}", syntax)


def opened(**properties):
    return {"type": "object", "properties": properties}


def closed(**properties):
    return opened(**properties) | {"additionalProperties": False}


STRING, INTEGER, NUMBER = {"type": "string"}, {"type": "integer"}, {"type": "number"}
DRAFT_7 = {"$schema": "http://json-schema.org/draft-07/schema#"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}


def varint(number):
    encoded = b""
    while number > 127:
        encoded += bytes([number & 127 | 128])
        number >>= 7
    return encoded + bytes([number])


def read_varint(data, at):
    number = shift = 0
    while True:
        number |= (data[at] & 127) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 128:
            return number, at


def message(*fields):
    """Protobuf's encoding of (number, value) pairs."""
    encoded = b""
    for number, value in fields:
        if isinstance(value, int):
            encoded += varint(number << 3) + varint(value)
        else:
            value = value.encode() if isinstance(value, str) else value
            encoded += varint(number << 3 | 2) + varint(len(value)) + value
    return encoded


def members_of(encoded, wanted):
    """The values of one field in an encoded descriptor."""
    values, at = [], 0
    while at < len(encoded):
        tag, at = read_varint(encoded, at)
        value, at = read_varint(encoded, at)
        if tag & 7 == 2:
            value, at = encoded[at : at + value], at + value
        if tag >> 3 == wanted:
            values.append(value)
    return values


TYPE_INT64, TYPE_STRING, TYPE_MESSAGE = 3, 9, 11


def field_descriptor(name, number, kind, *more, label=1):
    return 2, message((1, name), (3, number), (4, label), (5, kind), *more)


def descriptor(*members, imports=(), package="river"):
    """A FileDescriptorProto with the message Gauge, in base64, as serializers outside Java send it."""
    file = [(1, "river/gauge.proto"), (2, package), *((3, name) for name in imports)]
    return base64.b64encode(message(*file, (4, message((1, "Gauge"), *members)), (12, "proto3"))).decode()


def guid_of(text, references=(), properties=None):
    digest = hashlib.md5(text.encode())
    for one in references:
        digest.update((one["name"] + one["subject"]).encode() + struct.pack(">i", one["version"]))
    if properties is not None:
        digest.update(b"\x01" + "".join(name + value for name, value in sorted(properties.items())).encode())
    return str(uuid.UUID(bytes=digest.digest()))


# ---- A small Kafka client, for partition 0 of a topic ----


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def string(text):
    return struct.pack(">h", len(text.encode())) + text.encode()


def array(items):
    return struct.pack(">i", len(items)) + b"".join(items)


def zigzag(number):
    return varint(number << 1 ^ number >> 63)


def sized(data):
    return zigzag(-1) if data is None else zigzag(len(data)) + data


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        self.at += max(count, 0)
        return None if count < 0 else self.data[self.at - count : self.at]

    def numbers(self, layout):
        return struct.unpack(">" + layout, self.take(struct.calcsize(">" + layout)))

    def number(self, layout="i"):
        return self.numbers(layout)[0]

    def string(self):
        return (self.take(self.number("h")) or b"").decode()

    def zigzag(self):
        number, self.at = read_varint(self.data, self.at)
        return number >> 1 ^ -(number & 1)


def kafka_call(address, key, version, request):
    frame = struct.pack(">hhi", key, version, 1) + string("registry-accept") + request
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), ANSWER_SECONDS_MAX) as connection:
        connection.sendall(struct.pack(">i", len(frame)) + frame)
        with connection.makefile("rb") as stream:
            return Reader(stream.read(struct.unpack(">i", stream.read(4))[0])[4:])


class Topic:
    def __init__(self, bootstrap, name):
        self.name = name
        self.leader, self.partitions = soon(lambda: self.locate(bootstrap))

    @classmethod
    def create(cls, bootstrap, name, settings):
        settings = array([string(key) + string(value) for key, value in settings.items()])
        topic = string(name) + struct.pack(">ih", 1, -1) + array([]) + settings
        answer = kafka_call(bootstrap, 19, 4, array([topic]) + struct.pack(">ib", 15000, 0))
        answer.numbers("ii"), answer.string()
        holds(answer.number("h") == 0, f"CreateTopics: {answer.string()}")
        created = cls(bootstrap, name)
        soon(lambda: created.fetch(0))
        return created

    def locate(self, bootstrap):
        answer = kafka_call(bootstrap, 3, 4, array([string(self.name)]) + b"\0")
        brokers = {}
        for _ in range(answer.numbers("ii")[1]):
            node, host, port, _ = answer.number(), answer.string(), answer.number(), answer.string()
            brokers[node] = f"{host}:{port}"
        answer.string(), answer.numbers("ii")
        same(answer.number("h"), 0, f"Metadata's error for {self.name}")
        answer.string()
        _, partitions, _, _, leader = answer.numbers("bihii")
        holds(leader in brokers, f"{self.name} has no leader")
        return brokers[leader], partitions

    def produce(self, *records, compressed=False):
        """Sends one batch of (key, value, headers). Returns the error code."""
        encoded = b""
        for delta, (key, value, headers) in enumerate(records):
            one = b"\0\0" + zigzag(delta) + sized(key) + sized(value) + zigzag(len(headers))
            one += b"".join(sized(name.encode()) + sized(content) for name, content in headers.items())
            encoded += zigzag(len(one)) + one
        now = int(time.time() * 1000)
        checked = struct.pack(">hiqqqhii", int(compressed), len(records) - 1, now, now, -1, -1, -1, len(records))
        checked += gzip.compress(encoded) if compressed else encoded
        batch = struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked
        topic = string(self.name) + array([struct.pack(">ii", 0, len(batch)) + batch])
        answer = kafka_call(self.leader, 0, 8, struct.pack(">hhi", -1, -1, 15000) + array([topic]))
        answer.number(), answer.string()
        return answer.numbers("iih")[2]

    def fetch(self, offset):
        """Returns the high watermark, and batches from `offset` on."""
        topic = string(self.name) + array([struct.pack(">iqi", 0, offset, 1 << 20)])
        answer = kafka_call(self.leader, 1, 4, struct.pack(">iiiib", -1, 0, 0, 1 << 20, 0) + array([topic]))
        answer.numbers("ii"), answer.string()
        _, _, error, end, _, aborted = answer.numbers("iihqqi")
        same(error, 0, "Fetch's error")
        answer.take(16 * max(aborted, 0))
        return end, answer.take(answer.number()) or b""

    def end(self):
        answer = kafka_call(self.leader, 2, 1, struct.pack(">i", -1) + array(
            [string(self.name) + array([struct.pack(">iq", 0, -1)])]))
        answer.number(), answer.string()
        return answer.numbers("iihqq")[4]

    def read(self, offset):
        """The (key, value) pairs from `offset` to the end."""
        pairs, end = [], self.end()
        while offset < end:
            batches, before = Reader(self.fetch(offset)[1]), offset
            while batches.at + 12 <= len(batches.data):
                base, size = batches.numbers("qi")
                batch = Reader(batches.take(size))
                if len(batch.data) < size:
                    break
                _, _, _, attributes, last, *_, count = batch.numbers("ibIhiqqqhii")
                holds(attributes & 7 < 2, f"{self.name} has a codec that this program cannot read")
                rest = batch.data[batch.at :]
                records = Reader(gzip.decompress(rest) if attributes & 7 else rest)
                for _ in range(0 if attributes & 32 else count):
                    one = Reader(records.take(records.zigzag()))
                    one.take(1), one.zigzag()
                    if base + one.zigzag() >= offset:
                        pairs.append((one.take(one.zigzag()), one.take(one.zigzag())))
                offset = base + last + 1
            holds(offset > before, f"Fetch makes no progress at offset {offset}")
        return pairs


def schema_key(subject, version):
    return {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}


def subject_key(kind, subject):
    return {"keytype": kind, "subject": subject, "magic": 0}


def schema_record(subject, version, identity, schema, **members):
    text = schema if isinstance(schema, str) else compact(schema)
    value = {"subject": subject, "version": version, "id": identity, "schema": text, "deleted": False}
    return schema_key(subject, version), value | members


def mirror(r, *pairs):
    """Writes records to `_schemas` as a mirror of another registry's topic does."""
    r.register(record(name=r.token + "_first"), subject=r.token + "-first")
    records = [(compact(key).encode(), value and compact(value).encode(), {}) for key, value in pairs]
    same(Topic(r.bootstrap, "_schemas").produce(*records), 0, "Produce's error")


def written_by(r, action):
    """The last value of each key that `action` writes to `_schemas`."""
    r.register(record(name=r.token + "_first"), subject=r.token + "-first")
    topic = Topic(r.bootstrap, "_schemas")
    start = topic.end()
    action()
    return {key.decode(): value and json.loads(value) for key, value in topic.read(start)}


def unused_id(r):
    return r.register(record(name=r.token + "_last"), subject=r.token + "-last") + random.randrange(100, 200)


def validated_topic(r, side="value", **more):
    settings = {f"confluent.{side}.schema.validation": "true"}
    settings |= {f"confluent.{side}.{name.replace('_', '.')}": value for name, value in more.items()}
    return Topic.create(r.bootstrap, r.token, settings)


def framed(identity):
    return struct.pack(">bi", 0, identity)


def accepted(topic, *records, **options):
    soon(lambda: same(topic.produce(*records, **options), 0, "Produce's error"), seconds=5)


def refused(topic, *records, **options):
    same(topic.produce(*records, **options), INVALID_RECORD, "Produce's error")


# ---- The checks ----


@check("api.one_id_under_many_subjects")
def _(r):
    first, second = r.token + "-a", r.token + "-b"
    identity = r.fill(2, second)[1]
    same(r.register(r.fresh(1), subject=first), identity, "the id")
    same(sorted(r.get(f"/schemas/ids/{identity}/subjects")), [first, second])
    seen = sorted((one["subject"], one["version"]) for one in r.get(f"/schemas/ids/{identity}/versions"))
    same(seen, [(first, 1), (second, 2)])


@check("api.latest_and_minus_one", "AP#2851")
def _(r):
    identity = r.fill(2)[1]
    for version in (2, "latest", -1):
        has(r.version(version), subject=r.subject, version=2, id=identity, schema=compact(r.fresh(1)))


@check("api.the_bare_schema_is_not_quoted")
def _(r):
    for kind, schema in ((AVRO, r.fresh()), (PROTOBUF, gauge("int32 level = 1;"))):
        subject = f"{r.token}-{kind}"
        identity = r.register(schema, kind, subject)
        for path in (f"{r.path(subject)}/versions/1/schema", f"/schemas/ids/{identity}/schema"):
            same(r.text("GET", path), r.version(1, subject)["schema"], path)


@check("api.media_types")
def _(r):
    for media_type in (MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json",
                       "application/json; charset=utf-8", "application/octet-stream"):
        r.text("POST", r.path() + "/versions", body(r.fresh()), {"Content-Type": media_type})
    for accept, expected in ((None, MEDIA_TYPE), ("*/*", MEDIA_TYPE), ("application/json", "application/json")):
        same(r.send("GET", r.path() + "/versions", None, {"Accept": accept}).media_type, expected, f"for {accept}")


@check("api.null_and_unknown_members_are_ignored", "RP#23038 KP#916")
def _(r):
    identity = r.register(r.fresh())
    nulls = {"metadata": None, "ruleSet": None, "references": None, "schemaType": None}
    same(r.register(r.fresh(), **nulls), identity, "the id")
    same(r.register(r.fresh(), references=[], schemaType=AVRO, somethingNew=1), identity, "the id")
    has(r.look_up(r.fresh(), **nulls), id=identity)


@check("api.concurrent_writers_agree")
def _(r):
    with ThreadPoolExecutor(8) as pool:
        ids = list(pool.map(lambda n: r.register(r.fresh(n % 8)), range(32)))
    same(ids, ids[:8] * 4, "the list of ids")
    same(len(set(ids)), 8, "the number of ids")
    same(r.versions(), list(range(1, 9)))


@check("api.the_serializers_probe_for_associations", "KP#1273")
def _(r):
    path = f"/associations/resources/-/{r.token}?resourceType=topic&associationType=value&offset=0&limit=-1"
    if r.send("GET", path).status == 404:
        r.refuses(404, "GET", path)  # As before 8.2: the serializers then use the topic's name.
    else:
        same(r.get(path), [])


@check("errors.unknown_schema_in_a_known_subject", "AP#2226")
def _(r):
    r.fill(1)
    r.refuses(40403, "POST", r.path(), body(r.fresh(1)))
    for rest in ("", "/subjects", "/versions"):
        r.refuses(40403, "GET", f"/schemas/ids/2147483000{rest}")


@check("errors.unknown_routes_answer_in_json", "KP#1273 AP#1081")
def _(r):
    r.refuses(404, "GET", "/no/such/route")
    r.refuses(405, "PUT", r.path() + "/versions", {})
    error = json.loads(r.send("GET", r.path() + "/versions").text)
    same(sorted(error), ["error_code", "message"], "the list of an error's members")


@check("errors.a_refusal_gives_the_reason")
def _(r):
    r.fill(1)
    broken = record(field("discharge", "int"), name=r.token)
    reason = r.rejects(40901, broken)
    holds("READER_FIELD_MISSING_DEFAULT_VALUE" in reason and "discharge" in reason, f"the message is {reason}")
    path = f"/compatibility{r.path()}/versions/1"
    holds(not r.post(path, body(broken)).get("messages"), "messages without verbose=true")
    holds("discharge" in " ".join(r.post(path + "?verbose=true", body(broken))["messages"]), "the field is not named")


@check("errors.deep_nesting_leaves_the_registry_alive")
def _(r):
    depth = 20000
    for kind, schema in (
        (AVRO, '{"type":"array","items":' * depth + '"int"' + "}" * depth),
        (JSON, '{"not":' * depth + "{}" + "}" * depth),
        (PROTOBUF, proto("message M { " * depth + "}" * depth)),
    ):
        status = r.send("POST", r.path(f"{r.token}-{kind}") + "/versions", body(schema, kind)).status
        holds(status >= 400, f"{kind}: status {status}")
    r.fill(1)


@check("delete.a_subject_softly")
def _(r):
    r.fill(2)
    same(r.delete(r.path()), [1, 2])
    r.refuses(40401, "GET", r.path() + "/versions")
    same(r.get(f"/subjects?subjectPrefix={r.token}"), [])
    same(r.get(f"/subjects?subjectPrefix={r.token}&deleted=true"), [r.subject])
    has(r.look_up(r.fresh(1), query="?deleted=true"), version=2)


@check("delete.a_subject_in_two_steps")
def _(r):
    r.fill(2)
    r.refuses(40405, "DELETE", r.path() + "?permanent=true")
    r.delete(r.path())
    r.refuses(40404, "DELETE", r.path())
    same(r.delete(r.path() + "?permanent=true"), [1, 2])
    same(r.get(f"/subjects?subjectPrefix={r.token}&deleted=true"), [])


@check("delete.versions_restart_after_a_hard_delete_but_ids_do_not")
def _(r):
    last = r.fill(2)[1]
    r.delete(r.path())
    r.delete(r.path() + "?permanent=true")
    holds(r.register(r.fresh(5)) > last, "an id was used again")
    same(r.versions(), [1])


@check("delete.deleted_versions_do_not_count_for_compatibility")
def _(r):
    r.configure(compatibility="BACKWARD_TRANSITIVE")
    r.register(holding("int"))
    r.register(holding("long"))
    r.rejects(40901, holding("int", doc="again"))
    same(r.delete(r.path() + "/versions/latest"), 2)
    r.register(holding("int", doc="again"))
    same(r.versions(), [1, 3])


@check("config.default_to_global")
def _(r):
    r.fill(1)
    r.refuses(40408, "GET", f"/config/{r.subject}")
    has(r.get(f"/config/{r.subject}?defaultToGlobal=true"), compatibilityLevel="BACKWARD")


@check("config.the_global_level_yields_to_a_subjects")
def _(r):
    strict = r.token + "-strict"
    r.configure(strict, compatibility="BACKWARD")
    try:
        has(r.put("/config", {"compatibility": "NONE"}), compatibility="NONE")
        for subject in (r.subject, strict):
            r.register(holding("int"), subject=subject)
        r.register(holding("string"))
        r.rejects(40901, holding("string"), subject=strict)
    finally:
        r.put("/config", {"compatibility": "BACKWARD"})


@check("config.normalize_for_a_subject")
def _(r):
    r.configure(compatibility="BACKWARD", normalize=True)
    identity = r.register({"title": r.token, "type": "string"}, JSON)
    same(r.register({"type": "string", "title": r.token}, JSON), identity, "the id")


@check("mode.defaults_and_errors")
def _(r):
    same(r.get("/mode"), {"mode": "READWRITE"})
    r.refuses(40409, "GET", f"/mode/{r.subject}")
    same(r.get(f"/mode/{r.subject}?defaultToGlobal=true"), {"mode": "READWRITE"})
    r.refuses(42204, "PUT", f"/mode/{r.subject}", {"mode": "WRITEONLY"})


@check("mode.an_id_needs_import_and_import_needs_an_id")
def _(r):
    r.rejects(42205, r.fresh(), id=unused_id(r), version=1)
    r.set_mode("IMPORT")
    r.rejects(42205, r.fresh())


@check("mode.import_cannot_take_another_schemas_id")
def _(r):
    identity = r.register(r.fresh(), subject=r.token + "-owner")
    r.set_mode("IMPORT")
    r.rejects(42205, r.fresh(1), id=identity, version=1)
    same(r.register(r.fresh(), id=identity, version=3), identity, "the id")


@check("contexts.as_a_base_url")
def _(r):
    base = f"/contexts/.{r.token}"
    same(r.post(f"{base}/subjects/gauge/versions", body(r.fresh()))["id"], 1, "the id")
    has(r.version(1, f":.{r.token}:gauge"), subject=f":.{r.token}:gauge", id=1)
    has(r.get(f"{base}/schemas/ids/1"), schema=compact(r.fresh()))
    same(r.get(f"{base}/subjects"), [f":.{r.token}:gauge"])


@check("contexts.settings_apply_to_their_subjects")
def _(r):
    context = f":.{r.token}:"
    r.configure(context, compatibility="NONE")
    r.register(holding("int"), subject=context + "gauge")
    r.register(holding("string"), subject=context + "gauge")
    r.set_mode("READONLY", context)
    r.rejects(42205, r.fresh(), subject=context + "other")
    r.fill(1)


@check("paging.subjects")
def _(r):
    names = [f"{r.token}-{letter}" for letter in "abcde"]
    for name in reversed(names):
        r.fill(1, name)
    same(r.get(f"/subjects?subjectPrefix={r.token}&offset=1&limit=2"), names[1:3])
    same(r.get(f"/subjects?subjectPrefix={r.token}&offset=0&limit=-1"), names)
    same(r.get(f"/subjects?subjectPrefix={r.token}&offset=9"), [])


@check("paging.schemas", "RP#1878")
def _(r):
    first, second = r.token + "-a", r.token + "-b"
    r.fill(2, first), r.fill(1, second)

    def listed(query):
        return [(one["subject"], one["version"]) for one in r.get(f"/schemas?subjectPrefix={r.token}{query}")]

    same(listed(""), [(first, 1), (first, 2), (second, 1)])
    same(listed("&latestOnly=true"), [(first, 2), (second, 1)])
    same(listed("&offset=1&limit=1"), [(first, 2)])


@check("guid.is_the_md5_of_the_stored_text")
def _(r):
    guid = guid_of(compact(r.fresh(1)))
    answer = r.post(r.path() + "/versions", body(r.fresh(1)))
    has(answer, guid=guid, version=1)
    for other in (r.version(), r.look_up(r.fresh(1)), r.get(f"/schemas/ids/{answer['id']}")):
        has(other, guid=guid)


@check("guid.covers_references_and_metadata")
def _(r):
    r.register(enum("UP"), subject=r.token + "-trend")
    references, properties = [reference("Trend", r.token + "-trend")], {"owner": "hydrology", "basin": "rhine"}
    r.register(holding("Trend"), references=references, metadata={"properties": properties})
    has(r.version(), guid=guid_of(r.version()["schema"], references, properties))


@check("metadata.is_inherited_by_the_next_version")
def _(r):
    r.register(r.fresh(0), metadata={"properties": {"owner": "hydrology"}})
    identity = r.register(r.fresh(1))
    has(r.version(2)["metadata"]["properties"], owner="hydrology")
    same(r.register(r.fresh(1)), identity, "the id of the same request")
    same(r.versions(), [1, 2])


@check("metadata.compatibility_groups")
def _(r):
    r.configure(compatibility="BACKWARD", compatibilityGroup="major")
    r.register(holding("int"), metadata={"properties": {"major": "1"}})
    r.rejects(40901, holding("string"), metadata={"properties": {"major": "1"}})
    r.register(holding("string"), metadata={"properties": {"major": "2"}})


@check("references.avro", "KP#1134 AP#2852")
def _(r):
    references = [reference("river.Trend", r.token + "-trend")]
    r.register(enum("UP", "DOWN", namespace="river"), subject=r.token + "-trend")
    r.rejects(42201, holding("river.Trend"))
    identity = r.register(holding("river.Trend"), references=references)
    has(r.get(f"/schemas/ids/{identity}"), schema=compact(holding("river.Trend")), references=references)
    same(r.get(r.path(r.token + "-trend") + "/versions/1/referencedby"), [identity])
    holds('"symbols"' in r.version(query="?format=resolved")["schema"], "format=resolved does not inline the enum")


@check("references.protobuf_with_a_path")
def _(r):
    subject = f"{r.token}/common/site.proto"
    r.register(proto("message Site { string name = 1; }", package="common"), PROTOBUF, subject)
    schema = proto('import "common/site.proto";\nmessage Gauge { common.Site site = 1; }')
    r.rejects(42201, schema, PROTOBUF)
    references = [reference("common/site.proto", subject)]
    identity = r.register(schema, PROTOBUF, references=references)
    has(r.look_up(schema, PROTOBUF, references=references), id=identity, references=references)


@check("references.must_exist")
def _(r):
    r.register(enum("UP"), subject=r.token + "-trend")
    r.rejects(42201, holding("Trend"), references=[reference("Trend", r.token + "-nothing")])
    r.rejects(42201, holding("Trend"), references=[reference("Trend", r.token + "-trend", 2)])


@check("references.minus_one_is_pinned_to_the_latest")
def _(r):
    trend = r.token + "-trend"
    r.register(enum("UP"), subject=trend)
    r.register(enum("UP", "DOWN"), subject=trend)
    r.register(holding("Trend"), references=[reference("Trend", trend, -1)])
    has(r.version(), references=[reference("Trend", trend, 2)])


@check("levels.backward_and_transitive")
def _(r):
    r.register(record())
    r.register(holding("int", default=0))
    r.configure(compatibility="BACKWARD_TRANSITIVE")
    r.rejects(40901, holding("int"))
    r.configure(compatibility="BACKWARD")
    r.register(holding("int"))


@check("levels.full_and_transitive")
def _(r):
    r.register(holding("int", default=0))
    r.register(record())
    r.configure(compatibility="FULL_TRANSITIVE")
    r.rejects(40901, holding("string", default=""))
    r.configure(compatibility="FULL")
    r.register(holding("string", default=""))


@check("levels.only_none_allows_another_format")
def _(r):
    r.register('"string"')
    r.rejects(40901, STRING, JSON)
    r.configure(compatibility="NONE")
    r.register(STRING, JSON)
    r.rejects(42201, "{", JSON)


stored_as(
    "avro-text.members_have_a_fixed_order", AVRO,
    (
        '{ "fields": [{"unit": "cm", "aliases": ["h"], "default": 1, "doc": "Höhe", "type": "int", "name": "level"}],'
        ' "zone": 1, "aliases": ["Old"], "doc": "d", "area": 2, "name": "river.Gauge", "type": "record" }',
        '{"type":"record","name":"Gauge","namespace":"river","doc":"d","fields":[{"name":"level","type":"int",'
        '"doc":"Höhe","default":1,"aliases":["h"],"unit":"cm"}],"zone":1,"area":2,"aliases":["Old"]}',
    ),
    source="KP#89",
)

identities(
    "avro-text.names_can_be_spelt_in_several_ways", AVRO,
    (record(name="river.Gauge"), record(namespace="river"), True),
    (record(field("a", enum("UP", namespace="river")), namespace="river"),
     record(field("a", enum("UP")), namespace="river"), True),
    (record(field("a", enum("UP")), field("b", "river.Trend"), namespace="river"),
     record(field("a", enum("UP")), field("b", "Trend"), namespace="river"), True),
    source="RP#11912",
)

identities(
    "avro-text.normalize_sorts_properties_but_not_fields", AVRO,
    (holding("int", unit="cm", datum="sea"), holding("int", datum="sea", unit="cm"), True),
    (record(field("a", "int"), field("b", "int")), record(field("b", "int"), field("a", "int")), False),
    (holding("int", doc="a"), holding("int", doc="b"), False),
    query="?normalize=true",
)

invalid(
    "avro-text.bad_defaults_and_names", AVRO,
    holding("int", default="high"),
    holding("string", default=None),
    holding(["null", "int"], default="high"),
    enum("UP", default="DOWN"),
    record(field("water-level", "int")),
    record(name="1st"),
)

verdicts(
    "avro-verdict.a_field_with_and_without_a_default", AVRO,
    (record(), holding("int", default=0), "BF"),
    (record(), holding("int"), "F"),
    (holding("int"), record(), "B"),
)

verdicts(
    "avro-verdict.promotions", AVRO,
    (holding("int"), holding("long"), "B"),
    (holding("long"), holding("float"), "B"),
    (holding("double"), holding("float"), "F"),
    (holding("string"), holding("bytes"), "BF"),
    (holding("int"), holding("string"), ""),
)

verdicts(
    "avro-verdict.enums", AVRO,
    (enum("UP"), enum("UP", "DOWN"), "B"),
    (enum("UP", "DOWN"), enum("DOWN", "UP"), "BF"),
    (enum("UP", default="UP"), enum("UP", "DOWN", default="UP"), "BF"),
    (holding(enum("UP", "DOWN")), holding(enum("UP"), default="UP"), "F"),
)

verdicts(
    "avro-verdict.aliases_are_the_readers", AVRO,
    (record(), record(name="Meter", aliases=["Gauge"]), "B"),
    (holding("int"), record(field("height", "int", aliases=["level"])), "B"),
    (record(namespace="river"), record(name="Meter", namespace="canal", aliases=["river.Gauge"]), "B"),
    (record(namespace="river"), record(name="Meter", namespace="canal", aliases=["Gauge"]), ""),
)

verdicts(
    "avro-verdict.arrays_maps_and_fixed", AVRO,
    ({"type": "array", "items": "int"}, {"type": "array", "items": "long"}, "B"),
    ({"type": "map", "values": record()}, {"type": "map", "values": holding("int")}, "F"),
    ({"type": "array", "items": "int"}, {"type": "map", "values": "int"}, ""),
    ({"type": "fixed", "name": "Hash", "size": 16}, {"type": "fixed", "name": "Hash", "size": 32}, ""),
)

verdicts(
    "avro-verdict.records_in_unions", AVRO,
    ([record(name="A")], [record(name="A"), record(name="B")], "B"),
    (holding(["null", record(name="A")]), holding(["null", record(field("a", "int"), name="A")]), "F"),
    (holding(["null", record(name="A")]), holding(["null", record(name="B")]), ""),
)

stored_as(
    "proto-text.is_printed_anew", PROTOBUF,
    (
        '// A gauge.\nsyntax="proto3";package river;option java_package="org.river";'
        'import "google/protobuf/timestamp.proto";message Gauge{enum Trend{UP=0;}reserved 9;int32 level=2;'
        "oneof place{string site=3;}google.protobuf.Timestamp at=1 [deprecated=true];map<string,int32> marks=4;}",
        'syntax = "proto3";\npackage river;\n\nimport "google/protobuf/timestamp.proto";\n\n'
        'option java_package = "org.river";\n\nmessage Gauge {\n  reserved 9;\n\n  int32 level = 2;\n'
        "  google.protobuf.Timestamp at = 1 [deprecated = true];\n  map<string, int32> marks = 4;\n\n"
        "  oneof place {\n    string site = 3;\n  }\n\n  enum Trend {\n    UP = 0;\n  }\n}\n",
    ),
)

identities(
    "proto-text.normalize", PROTOBUF,
    (gauge("int32 a = 1; int32 b = 2;"), gauge("int32 b = 2; int32 a = 1;"), True),
    (gauge("Site a = 1;", "message Site {}"), gauge(".river.Site a = 1;", "message Site {}"), True),
    (gauge("", 'option java_package = "a"; option go_package = "b";'),
     gauge("", 'option go_package = "b"; option java_package = "a";'), True),
    (proto("message A {} message B {}"), proto("message B {} message A {}"), False),
    source="RP#26858 RP#25125", query="?normalize=true",
)


@check("proto-text.format_serialized", "KP#1060 RP#25115")
def _(r):
    schema = gauge("string site = 1;", "message Second {}")
    identity = r.register(schema, PROTOBUF)
    query = "?format=serialized"
    by_id = r.get(f"/schemas/ids/{identity}{query}")
    for answer in (by_id, r.version(query=query), r.look_up(schema, PROTOBUF, query=query)):
        file = base64.b64decode(answer["schema"], validate=True)
        same(members_of(file, 2), [b"river"], "the package")
        same([members_of(one, 1)[0] for one in members_of(file, 4)], [b"Gauge", b"Second"], "the list of messages")


@check("proto-text.a_descriptor_with_a_reference", "AP#7066")
def _(r):
    r.register(proto("message Site {}", package="common"), PROTOBUF, r.token + "-site")
    sent = descriptor(field_descriptor("site", 1, TYPE_MESSAGE, (6, ".common.Site")), imports=["common/site.proto"])
    identity = r.register(sent, PROTOBUF, references=[reference("common/site.proto", r.token + "-site")])
    file = base64.b64decode(r.get(f"/schemas/ids/{identity}?format=serialized")["schema"])
    same(members_of(file, 3), [b"common/site.proto"], "the list of imports")


valid(
    "proto-text.confluents_imports_need_no_reference", PROTOBUF,
    proto('import "confluent/type/decimal.proto";\nmessage Gauge { confluent.type.Decimal a = 1; }'),
    proto('import "confluent/meta.proto";\n'
          'message Gauge { string a = 1 [(confluent.field_meta) = { doc: "site", tags: ["PII"] }]; }'),
    source="RP#8699",
)

valid(
    "proto-text.unknown_options_and_unused_imports_pass", PROTOBUF,
    gauge("int32 a = 1 [(not.declared).anywhere = 1];"),
    proto('import "validate/validate.proto";\nmessage Gauge { string a = 1 [(validate.rules).string.min_len = 1]; }'),
)

verdicts(
    "proto-verdict.fields_come_go_and_change_names", PROTOBUF,
    (gauge("int32 a = 1;"), gauge("int32 a = 1; string b = 2;"), "BF"),
    (gauge("int32 a = 1;"), gauge("int32 renamed = 1;"), "BF"),
    (gauge("int32 a = 1;"), gauge("string a = 2;"), "BF"),
    (gauge("int32 a = 1; reserved 2;"), gauge("int32 a = 1; string b = 2;"), "BF"),
)

verdicts(
    "proto-verdict.scalars_of_different_kinds", PROTOBUF,
    (gauge("int32 a = 1;"), gauge("sint32 a = 1;"), ""),
    (gauge("int32 a = 1;"), gauge("string a = 1;"), ""),
    (gauge("float a = 1;"), gauge("double a = 1;"), ""),
    (gauge("fixed32 a = 1;"), gauge("fixed64 a = 1;"), ""),
    (gauge("bytes a = 1;", "message Site {}"), gauge("Site a = 1;", "message Site {}"), ""),
)

verdicts(
    "proto-verdict.a_fields_message_type", PROTOBUF,
    (gauge("A a = 1;", "message A {} message B {}"), gauge("B a = 1;", "message A {} message B {}"), ""),
    (gauge("A a = 1;", "message A {}"), gauge(".river.A a = 1;", "message A {}"), "BF"),
    (gauge("A a = 1; message A { int32 x = 1; }"), gauge("A a = 1; message A { string x = 1; }"), ""),
    (gauge("Gauge next = 1;"), gauge("Gauge next = 1; int32 a = 2;"), "BF"),
    source="redpanda-data/redpanda PR 22798",
)

verdicts(
    "proto-verdict.enums", PROTOBUF,
    (gauge("", "enum T { UP = 0; }"), gauge("", "enum T { UP = 0; DOWN = 1; }"), "BF"),
    (gauge("", "enum T { UP = 0; }"), gauge("", "enum T { RISING = 0; }"), "BF"),
    (gauge("", "enum T { UP = 0; }"), gauge(""), "BF"),
    (gauge("T a = 1;", "enum T { UP = 0; }"), gauge("int32 a = 1;", "enum T { UP = 0; }"), "BF"),
    (gauge("T a = 1;", "enum T { UP = 0; }"), gauge("string a = 1;", "enum T { UP = 0; }"), ""),
)

verdicts(
    "proto-verdict.moving_into_a_oneof", PROTOBUF,
    (gauge("int32 a = 1;"), gauge("oneof o { int32 a = 1; }"), "BF"),
    (gauge("int32 a = 1; int32 b = 2;"), gauge("oneof o { int32 a = 1; int32 b = 2; }"), "F"),
    (gauge("int32 a = 1; oneof o { int32 b = 2; }"), gauge("oneof o { int32 a = 1; int32 b = 2; }"), ""),
)

verdicts(
    "proto-verdict.required_in_proto2", PROTOBUF,
    (gauge("", syntax=2), gauge("required int32 a = 1;", syntax=2), ""),
    (gauge("", syntax=2), gauge("optional int32 a = 1;", syntax=2), "BF"),
    (gauge("optional int32 a = 1;", syntax=2), gauge("int32 a = 1;"), "BF"),
    source="redpanda-data/redpanda PR 22798",
)

identities(
    "json-text.normalize_sorts_members_but_not_arrays", JSON,
    (closed(a=STRING, b=STRING), closed(b=STRING, a=STRING), True),
    ({"enum": ["up", "down"]}, {"enum": ["down", "up"]}, False),
    query="?normalize=true",
)

valid(
    "json-text.odd_but_valid", JSON,
    "{}",
    "true",
    opened(next={"$ref": "#"}),
    {"type": "string", "format": "no-such-format", "connect.index": 0},
    {"type": "string", "pattern": "^(?!dry)[a-z]+$"},
    {"type": "array", "items": [STRING, INTEGER]},
)

verdicts(
    "json-verdict.a_property_in_an_open_object", JSON,
    (opened(a=STRING), opened(a=STRING, b=STRING), "F"),
    (opened(a=STRING, b=STRING), opened(a=STRING), "B"),
    (opened(a=STRING), opened(a=STRING, b={}), "BF"),
)

verdicts(
    "json-verdict.a_property_in_a_partly_open_object", JSON,
    (opened() | {"additionalProperties": STRING}, opened(a=STRING) | {"additionalProperties": STRING}, "BF"),
    (opened() | {"additionalProperties": STRING}, opened(a=INTEGER) | {"additionalProperties": STRING}, ""),
    (closed() | {"patternProperties": {"^s_": STRING}},
     closed(s_a=STRING) | {"patternProperties": {"^s_": STRING}}, "BF"),
    (opened() | {"additionalProperties": INTEGER}, opened() | {"additionalProperties": NUMBER}, "B"),
)

verdicts(
    "json-verdict.types", JSON,
    (INTEGER, NUMBER, "B"),
    (STRING, INTEGER, ""),
    (STRING, {"type": ["string", "null"]}, "B"),
    ({"type": ["string", "null"]}, {"type": ["null", "string"]}, "BF"),
    (STRING, {}, "B"),
)

verdicts(
    "json-verdict.numbers", JSON,
    (NUMBER | {"maximum": 5}, NUMBER | {"maximum": 9}, "B"),
    (NUMBER, NUMBER | {"exclusiveMinimum": 0}, "F"),
    (INTEGER | {"multipleOf": 10}, INTEGER | {"multipleOf": 5}, "B"),
    (INTEGER | {"multipleOf": 2}, INTEGER | {"multipleOf": 3}, ""),
)

verdicts(
    "json-verdict.arrays", JSON,
    ({"type": "array", "items": INTEGER}, {"type": "array", "items": NUMBER}, "B"),
    ({"type": "array"}, {"type": "array", "uniqueItems": True}, "F"),
    ({"type": "array", "maxItems": 3}, {"type": "array", "maxItems": 2}, "F"),
    ({"type": "array", "items": [STRING], "additionalItems": False},
     {"type": "array", "items": [STRING, INTEGER], "additionalItems": False}, "B"),
)

verdicts(
    "json-verdict.through_ref", JSON,
    (closed(a=STRING), closed(a={"$ref": "#/definitions/A"}) | {"definitions": {"A": STRING}}, "BF"),
    (closed(a={"$ref": "#/definitions/A"}) | {"definitions": {"A": INTEGER}},
     closed(a={"$ref": "#/definitions/A"}) | {"definitions": {"A": NUMBER}}, "B"),
    (closed(next={"$ref": "#"}), closed(next={"$ref": "#"}, a=STRING), "B"),
    source="redpanda-data/docs PR 645",
)

@check("json-verdict.the_lenient_policy")
def _(r):
    r.configure(compatibility="FULL", compatibilityPolicy="LENIENT")
    r.register(opened(a=STRING), JSON)
    r.register(opened(a=STRING, b=STRING), JSON)
    r.rejects(40901, opened(a=INTEGER, b=STRING), JSON)


@check("topic.a_schema_is_written_in_confluents_format", "KP#347")
def _(r):
    written = written_by(r, lambda: r.register(gauge(f"int32 {r.token} = 1;"), PROTOBUF))
    key, stored = compact(schema_key(r.subject, 1)), r.version()
    holds(key in written, f"the keys are {list(written)}, expected {key}")
    has(written[key], subject=r.subject, version=1, id=stored["id"], schemaType=PROTOBUF, schema=stored["schema"],
        deleted=False)
    same(Topic(r.bootstrap, "_schemas").partitions, 1, "the number of partitions")


@check("topic.mirrored_schemas_serve", "RP#1902 KP#89")
def _(r):
    identity = unused_id(r)
    mirror(
        r,
        ({"keytype": "NOOP", "magic": 0}, None),
        schema_record(r.subject, 4, identity, r.fresh()),
        (subject_key("CONFIG", r.subject), {"compatibilityLevel": "FULL"}),
    )
    soon(lambda: has(r.get(f"/config/{r.subject}"), compatibilityLevel="FULL"))
    has(r.look_up(r.fresh()), id=identity, version=4)
    holds(r.register(r.fresh(1)) > identity, "a new id is below a mirrored one")
    same(r.versions(), [4, 5])


@check("topic.old_schemas_that_are_invalid_today_still_serve")
def _(r):
    identity = unused_id(r)
    old, twice = record(field("site", "string", default=None), name=r.token), gauge("int32 a = 1; int32 b = 1;")
    mirror(
        r,
        schema_record(r.token + "-proto", 1, identity + 1, twice, schemaType=PROTOBUF),
        schema_record(r.subject, 1, identity, old),
    )
    soon(lambda: has(r.get(f"/schemas/ids/{identity}"), schema=compact(old)))
    has(r.get(f"/schemas/ids/{identity + 1}"), schema=twice)
    same(r.register(old), identity, "the id for a producer that starts again")
    r.register(r.fresh(1))


@check("topic.has_only_key_types_that_confluent_knows")
def _(r):
    """One record of another type ends Confluent's reader, at every start."""

    def change():
        r.fill(2), r.fill(1, f":.{r.token}:gauge"), r.set_mode("IMPORT", r.token + "-other"), r.delete(r.path())

    known = {"SCHEMA", "CONFIG", "MODE", "DELETE_SUBJECT", "CLEAR_SUBJECT", "CONTEXT", "ASSOC", "NOOP"}
    written = written_by(r, change)
    same({json.loads(key)["keytype"] for key in written} - known, set(), "the set of other key types")
    context = {"keytype": "CONTEXT", "tenant": "default", "context": f".{r.token}", "magic": 0}
    holds(compact(context) in written, f"no record announces the context: {list(written)}")


@check("validation.the_id_must_be_the_subjects", documented=True)
def _(r):
    topic = validated_topic(r)
    own, foreign = r.register(r.fresh()), r.register(record(name=r.token + "b"), subject=r.token + "-other")
    accepted(topic, (b"any key", framed(own), {}))
    for value in (framed(foreign), framed(2147483000), b"plain text", b"\0\0"):
        refused(topic, (None, value, {}))
    same(topic.end(), 1, "the end offset")


@check("validation.one_bad_record_refuses_its_compressed_batch", documented=True)
def _(r):
    topic = validated_topic(r, "key")
    good = (framed(r.register(r.fresh(), subject=r.token + "-key")), b"any value", {})
    accepted(topic, good, good, compressed=True)
    refused(topic, good, (b"plain key", None, {}), good, compressed=True)
    same(topic.end(), 2, "the end offset")


@check("validation.record_name_strategy", documented=True)
def _(r):
    topic = validated_topic(r, subject_name_strategy="io.confluent.kafka.serializers.subject.RecordNameStrategy")
    accepted(topic, (None, framed(r.register(record(name=r.token, namespace="river"), subject=f"river.{r.token}")), {}))
    refused(topic, (None, framed(r.register(r.fresh())), {}))


# ---- Running ----


def selected(arguments):
    only, skip = (tuple(filter(None, prefixes.split(","))) for prefixes in (arguments.only, arguments.skip))
    return [
        one
        for one in CHECKS
        if (arguments.bootstrap or arguments.list or not one.needs_broker)
        and (not only or one.name.startswith(only))
        and not one.name.startswith(skip)
    ]


def complaint_of(one, arguments):
    try:
        one.run(Registry(arguments.url, arguments.bootstrap))
    except Wrong as wrong:
        return str(wrong)
    except Exception as error:  # An answer of the wrong shape, or none.
        return f"{type(error).__name__}: {error}"
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("url", nargs="?")
    parser.add_argument("bootstrap", nargs="?")
    parser.add_argument("--only", default="", help="run the checks whose names begin with one of these")
    parser.add_argument("--skip", default="", help="leave these out")
    parser.add_argument("--list", action="store_true", help="print the checks and their sources")
    parser.add_argument("--verbose", action="store_true", help="also print the checks that are right")
    arguments = parser.parse_args()
    checks = selected(arguments)
    if arguments.list:
        for one in checks:
            print(f"{one.name}\t{'documented' if one.documented else 'observed'}\t{one.source}")
        return 0
    if not arguments.url or not checks:
        parser.error("give a URL, and select at least one check")
    try:
        Registry(arguments.url, None).send("GET", "/schemas/types")
    except (OSError, http.client.HTTPException) as error:
        print(f"no registry at this URL: {error}\n0 of {len(checks)} right")
        return 2
    right = 0
    for one in checks:
        complaint = complaint_of(one, arguments)
        right += complaint is None
        if complaint is not None:
            print(f"WRONG {one.name}: {complaint}" + (f" [{one.source}]" if one.source else ""), flush=True)
        elif arguments.verbose:
            print(f"right {one.name}", flush=True)
    print(f"{right} of {len(checks)} right")
    return 0 if right == len(checks) else 1


if __name__ == "__main__":
    sys.exit(main())
