"""confluent-kafka's serializers and registry client: `schemas.py BOOTSTRAP PREFIX`; see schemas.rs."""

import json
import os
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import (
    Metadata,
    MetadataProperties,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.schema_registry.schema_registry_client import ConfigCompatibilityLevel, ServerConfig
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory

from suite import BOOTSTRAP, PATIENCE_S, check, equal, finish, name, raises

URL = os.environ["SCHEMAS_URL"]
SOURCES, DESCRIPTORS = Path(os.environ["SCHEMAS_SOURCES"]), Path(os.environ["SCHEMAS_DESCRIPTORS"])
VALUES = json.loads((SOURCES / "values.json").read_text("utf-8"))
ORDERS = VALUES["orders"]
# A format's file extension, and the name under which an order refers to the customer's schema.
FORMATS = {
    "avro": ("avsc", "shop.Customer"),
    "protobuf": ("proto", "customer.proto"),
    "json": ("json", "customer.json"),
}
VALIDATED = {"confluent.value.schema.validation": "true", "thalweg.value.payload.validation": "true"}
BY_GUID = {"schema.id.serializer": header_schema_id_serializer}

admin = AdminClient({"bootstrap.servers": BOOTSTRAP})
producer = Producer({"bootstrap.servers": BOOTSTRAP, "compression.type": "lz4", "linger.ms": 0})


def client(path=""):
    """A new client has empty caches, so its answers are the registry's."""
    return SchemaRegistryClient({"url": URL + path})


def refused(code, body, *args):
    equal(code, raises(SchemaRegistryError, body, *args).error_code, "error code")


def source(kind, file):
    return (SOURCES / kind / f"{file}.{FORMATS[kind][0]}").read_text("utf-8")


def order_schema(kind, file):
    subject = name(f"python-customer-{kind}")
    client().register_schema(subject, Schema(source(kind, "customer"), kind.upper()), normalize_schemas=True)
    return Schema(source(kind, file), kind.upper(), [SchemaReference(FORMATS[kind][1], subject, 1)])


def message_class(file):
    """The class that protoc would generate. Each version has its own pool, because the versions share their names."""
    files = descriptor_pb2.FileDescriptorSet.FromString((DESCRIPTORS / f"{file}.pb").read_bytes()).file
    # Generated Python code has no default JSON names, which would be part of the schema.
    messages = [message for file in files for message in file.message_type]
    for message in messages:
        messages.extend(message.nested_type)
        for field in message.field:
            field.ClearField("json_name")
    classes = message_factory.GetMessages(files)
    if file == "scan":
        return message_factory.GetMessageClass(classes["shop.Shipment"].DESCRIPTOR.nested_types_by_name["Scan"])
    return classes["shop.Order"]


def create(label):
    topic = name(label)
    admin.create_topics([NewTopic(topic, 1, 1, config=VALIDATED)])[topic].result(PATIENCE_S)
    return topic


def serialize(topic, kind, file, value, settings):
    """A record's value and headers."""
    if kind == "protobuf":
        message = message_class(file)
        serializer, value = ProtobufSerializer(message, client(), settings), json_format.ParseDict(value, message())
    elif kind == "avro":
        serializer = AvroSerializer(client(), order_schema(kind, file), conf=settings)
    else:
        serializer = JSONSerializer(order_schema(kind, file), client(), conf=settings)
    context = SerializationContext(topic, MessageField.VALUE, [])
    return serializer(value, context), context.headers


def send(topic, value, headers):
    """The broker's error code, or None."""
    errors = []
    producer.produce(topic, value, headers=headers, on_delivery=lambda error, _: errors.append(error and error.code()))
    equal(0, producer.flush(PATIENCE_S), "undelivered records")
    return errors[0]


def write_by_id(kind):
    """The serializer registers each version, and Protobuf's imports."""
    topic, settings = create(f"python-{kind}"), {"normalize.schemas": kind == "protobuf"}
    for file, order in zip(["v1", "v2"], ORDERS):
        value, headers = serialize(topic, kind, file, order, settings)
        equal([], headers, "headers")
        equal(None, send(topic, value, headers), "error")
    refused(40901, serialize, topic, kind, "incompatible", {**ORDERS[1], "quantity": "many"}, settings)
    equal([1, 2], client().get_versions(f"{topic}-value"), "versions")
    equal(KafkaError.INVALID_RECORD, send(topic, value[:-1], []), "a truncated payload")
    equal(KafkaError.INVALID_RECORD, send(topic, b"\0\x7f" + value[2:], []), "an unknown id")


def write_by_guid(kind):
    """The schemas are registered as text. The serializer looks them up, for Protobuf by their descriptors."""
    topic = create(f"python-guid-{kind}")
    subject = f"{topic}-value"
    settings = {**BY_GUID, "auto.register.schemas": False, "normalize.schemas": True}
    if kind == "protobuf":
        settings["reference.subject.name.strategy"] = lambda _context, _file: name("python-customer-protobuf")
    for file, order in zip(["v1", "v2"], ORDERS):
        schema = order_schema(kind, file)
        guid = client().register_schema_full_response(subject, schema, normalize_schemas=True).guid
        value, headers = serialize(topic, kind, file, order, settings)
        named = b"\1" + bytes.fromhex(guid.replace("-", ""))
        equal([("__value_schema_id", named)], [(key, header[:17]) for key, header in headers], "headers")
        equal(None, send(topic, value, headers), "error")
    refused(40901, client().register_schema, subject, order_schema(kind, "incompatible"))
    equal(KafkaError.INVALID_RECORD, send(topic, value[:-1], headers), "a truncated payload")
    unknown = [(key, b"\1" + bytes(16) + header[17:]) for key, header in headers]
    equal(KafkaError.INVALID_RECORD, send(topic, value, unknown), "an unknown GUID")


def write_scan(writer, settings):
    topic = create(f"{writer}-scan")
    equal(None, send(topic, *serialize(topic, "protobuf", "scan", VALUES["scan"], settings)), "error")


def other_subject():
    value, _ = serialize(name("python-avro"), "avro", "v1", ORDERS[0], {})
    equal(KafkaError.INVALID_RECORD, send(name("python-json"), value, []), "an id of another subject")


def lookups():
    registry, subject = client(), name("python-avro-value")
    found = registry.lookup_schema(subject, order_schema("avro", "v1"))
    equal((1, found.guid), (found.version, client().get_version(subject, 1).guid), "version and GUID")
    equal(2, registry.get_latest_version(subject).version, "latest version")
    equal(client().get_schema(found.schema_id), client().get_schema_by_guid(found.guid), "schema")
    assert subject in registry.get_subjects_by_schema_id(found.schema_id)
    assert (subject, 1) in [(use.subject, use.version) for use in registry.get_schema_versions(found.schema_id)]
    assert found.schema_id in registry.get_referenced_by(name("python-customer-avro"), 1)
    equal([subject], registry.get_subjects(subject_prefix=name("python-avro")), "subjects")
    equal(["AVRO", "JSON", "PROTOBUF"], sorted(registry.get_schema_types()), "types")
    equal(True, registry.test_compatibility(subject, order_schema("avro", "v1")), "an older version")
    equal(False, registry.test_compatibility_all_versions(subject, order_schema("avro", "incompatible")), "a new type")
    refused(40403, registry.lookup_schema, subject, order_schema("avro", "incompatible"))


def config_and_mode():
    registry, subject = client(), name("python-settings")
    registry.register_schema(subject, Schema('"int"'))
    equal("BACKWARD", registry.get_compatibility(), "global level")
    registry.set_compatibility(subject, "NONE")
    registry.register_schema(subject, Schema('"string"'))
    registry.set_config(subject, ServerConfig(compatibility=ConfigCompatibilityLevel.FULL))
    equal(ConfigCompatibilityLevel.FULL, registry.get_config(subject).compatibility_level, "level")
    registry.delete_config(subject)
    refused(40408, registry.get_config, subject)
    equal(("READONLY", "READONLY"), (registry.update_mode(subject, "READONLY"), registry.get_mode(subject)), "mode")
    refused(42205, registry.register_schema, subject, Schema('"bytes"'))
    registry.delete_mode(subject)
    equal("READWRITE", registry.get_global_mode(), "global mode")
    registry.register_schema(subject, Schema('"bytes"'))


def metadata():
    subject = name("python-metadata")
    for major in ["1", "2"]:
        properties = MetadataProperties({"major": major})
        client().register_schema(subject, Schema('"int"', metadata=Metadata(None, properties, None)))
    equal(1, client().get_latest_with_metadata(subject, {"major": "1"}).version, "version")


def deletes():
    registry, subject = client(), name("python-deleted")
    for text in ['"int"', '"long"']:
        registry.register_schema(subject, Schema(text))
    equal(1, registry.delete_version(subject, 1), "deleted version")
    equal(([2], [1, 2]), (registry.get_versions(subject), registry.get_versions(subject, deleted=True)), "versions")
    equal([2], registry.delete_subject(subject), "deleted versions")
    assert subject in set(registry.get_subjects(deleted=True)) - set(registry.get_subjects())
    equal([1, 2], registry.delete_subject(subject, permanent=True), "removed versions")
    refused(40401, registry.get_versions, subject, True)
    refused(42206, registry.delete_subject, name("python-customer-avro"))


def contexts():
    context = "." + name("python")
    equal(1, client().register_schema(f":{context}:a/b", Schema('"float"')), "a context's first id")
    assert context in client().get_contexts()
    equal('"float"', client(f"/contexts/{context}").get_schema(1).schema_str, "schema")


def read(topic, kind, expected):
    if kind == "avro":
        deserializer = AvroDeserializer(client())
    elif kind == "json":
        deserializer = JSONDeserializer(None, schema_registry_client=client())
    else:
        deserializer = ProtobufDeserializer(message_class("scan" if kind == "scan" else "v2"), None, client())
    found = [
        deserializer(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers()))
        for record in records[topic]
    ]
    equal(expected, found if kind in ["avro", "json"] else [json_format.MessageToDict(m) for m in found], "values")


def read_as_latest(topic):
    """Avro's resolution gives the old record the new field's default."""
    deserializer = AvroDeserializer(client(), conf={"use.latest.version": True})
    found = deserializer(records[topic][0].value(), SerializationContext(topic, MessageField.VALUE))
    equal({**ORDERS[0], "note": None}, found, "value")


def consume(topics):
    """All records of each topic."""
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": name("python"), "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
    found, unfinished = {topic: [] for topic in topics}, set(topics)
    while unfinished:
        record = consumer.poll(PATIENCE_S)
        assert record is not None, f"no end of {unfinished}"
        if record.error():
            equal(KafkaError._PARTITION_EOF, record.error().code(), "error")
            unfinished.discard(record.topic())
        else:
            found[record.topic()].append(record)
    consumer.close()
    return found


if os.environ["SCHEMAS_STEP"] == "write":
    for kind in FORMATS:
        check(f"write-by-id-{kind}", write_by_id, kind)
        check(f"write-by-guid-{kind}", write_by_guid, kind)
    check("write-by-id-scan", write_scan, "python", {})
    check("write-by-guid-scan", write_scan, "python-guid", BY_GUID)
    for body in [other_subject, lookups, config_and_mode, metadata, deletes, contexts]:
        check(body.__name__.replace("_", "-"), body)
else:
    labels = os.environ["SCHEMAS_TOPICS"].split()
    records = consume([name(label) for label in labels])
    for label in labels:
        kind = label.rsplit("-", 1)[1]
        expected = [VALUES["scan"]] if kind == "scan" else ORDERS[:1] if "-derived-" in label else ORDERS
        check(f"read-{label}", read, name(label), kind, expected)
    check("read-as-latest", read_as_latest, name("franz-avro"))
finish()
