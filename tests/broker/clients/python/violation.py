"""Prints the message with which librdkafka reports a violated policy: BOOTSTRAP TOPIC PARTITIONS."""

import sys

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

bootstrap, topic, partitions = sys.argv[1:]
admin = AdminClient({"bootstrap.servers": bootstrap})
try:
    admin.create_topics([NewTopic(topic, int(partitions))])[topic].result(60)
except KafkaException as refusal:
    if refusal.args[0].code() != KafkaError.POLICY_VIOLATION:
        raise
    print(refusal.args[0].str())
