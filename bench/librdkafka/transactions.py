"""One librdkafka producer commits transactions with a consumer's offset, as a stream processor does.

Usage: transactions.py BOOTSTRAP TOPIC SECONDS. Prints a line of figures for `thalweg-bench compare`.
"""

import statistics
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition

RECORDS = 10
VALUE = b"x" * 100
TIMEOUT_S = 60


def main(bootstrap: str, topic: str, seconds: float) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": topic, "linger.ms": 0})
    producer.init_transactions(TIMEOUT_S)
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic})
    group = consumer.consumer_group_metadata()

    def transact(offset: int) -> float:
        began = time.perf_counter()
        producer.begin_transaction()
        for _ in range(RECORDS):
            producer.produce(topic, VALUE, partition=0)
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], group, TIMEOUT_S)
        producer.commit_transaction(TIMEOUT_S)
        return time.perf_counter() - began

    # The first one waits for the metadata and the coordinators.
    transact(0)
    times_s: list[float] = []
    deadline = time.perf_counter() + seconds
    while time.perf_counter() < deadline:
        times_s.append(transact(len(times_s)))
    consumer.close()

    percentiles = statistics.quantiles(times_s, n=100, method="inclusive")
    figures = {
        "count": len(times_s),
        "transactions_s": len(times_s) / sum(times_s),
        "p50_us": percentiles[49] * 1e6,
        "p99_us": percentiles[98] * 1e6,
    }
    print("what=transactions", *(f"{name}={value}" for name, value in figures.items()), sep="\t")


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], float(sys.argv[3]))
