"""confluent-kafka (librdkafka) and kafka-python over TLS, as a user: `login.py BOOTSTRAP PREFIX`; see sasl.rs."""

import os

import confluent_kafka
import kafka
import kafka.errors

from suite import BOOTSTRAP, PATIENCE_S, check, equal, finish, name, raises, until

CA, USER, PASSWORD = (os.environ[key] for key in ("LOGIN_CA", "LOGIN_USER", "LOGIN_PASSWORD"))


def librdkafka(password, **settings):
    return {
        "bootstrap.servers": BOOTSTRAP,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": CA,
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": USER,
        "sasl.password": password,
    } | settings


def librdkafka_produce(topic):
    """The error of the record, if there was one."""
    errors = []
    producer = confluent_kafka.Producer(librdkafka(PASSWORD))
    producer.produce(topic, b"value", on_delivery=lambda error, _: errors.append(error))
    equal(0, producer.flush(PATIENCE_S), "records on their way")
    return errors[0]


def librdkafka_records():
    topic = name("confluent")
    equal(None, librdkafka_produce(topic), "error")
    consumer = confluent_kafka.Consumer(librdkafka(PASSWORD, **{"group.id": topic, "auto.offset.reset": "earliest"}))
    consumer.subscribe([topic])
    equal(b"value", consumer.poll(PATIENCE_S).value(), "value")
    consumer.close()


def librdkafka_wrong_password():
    errors = []
    producer = confluent_kafka.Producer(librdkafka(PASSWORD + "!", error_cb=errors.append))
    until(lambda: producer.poll(0) or errors, "an error")
    equal(confluent_kafka.KafkaError._AUTHENTICATION, errors[0].code(), "code")


def librdkafka_no_rule():
    equal(confluent_kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED, librdkafka_produce("others-confluent").code(), "code")


def login(password, **settings):
    return {
        "bootstrap_servers": BOOTSTRAP,
        "security_protocol": "SASL_SSL",
        "ssl_cafile": CA,
        "sasl_mechanism": "SCRAM-SHA-512",
        "sasl_plain_username": USER,
        "sasl_plain_password": password,
    } | settings


def produce(topic):
    producer = kafka.KafkaProducer(**login(PASSWORD))
    try:
        producer.send(topic, b"value").get(PATIENCE_S)
    finally:
        producer.close(PATIENCE_S)


def records():
    topic = name("kafka-python")
    produce(topic)
    consumer = kafka.KafkaConsumer(topic, group_id=topic, auto_offset_reset="earliest", consumer_timeout_ms=PATIENCE_S * 1000, **login(PASSWORD))
    equal(b"value", next(consumer).value, "value")
    consumer.close()


def wrong_password():
    """kafka-python 3.0.12 tries until its time is over. Over TLS it does not read why it was refused, Apache Kafka's answer neither."""
    refused = login(PASSWORD + "!", bootstrap_timeout_ms=1000)
    raises(kafka.errors.KafkaTimeoutError, lambda: kafka.KafkaProducer(**refused))


check("confluent-records", librdkafka_records)
check("confluent-wrong-password", librdkafka_wrong_password)
check("confluent-no-rule", librdkafka_no_rule)
check("kafka-python-records", records)
check("kafka-python-wrong-password", wrong_password)
check("kafka-python-no-rule", raises, kafka.errors.TopicAuthorizationFailedError, produce, "others-kafka-python")
finish()
