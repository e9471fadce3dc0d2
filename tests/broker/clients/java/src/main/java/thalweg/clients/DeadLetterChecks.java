package thalweg.clients;

import static thalweg.clients.Checks.equal;
import static thalweg.clients.Checks.fails;
import static thalweg.clients.Checks.that;
import static thalweg.clients.Fixture.bytes;
import static thalweg.clients.Fixture.text;
import static thalweg.clients.ShareChecks.commit;
import static thalweg.clients.ShareChecks.hold;
import static thalweg.clients.ShareChecks.nothing;
import static thalweg.clients.ShareChecks.set;
import static thalweg.clients.ShareChecks.some;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidConfigurationException;

/** Dead-letter queues of share groups (KIP-1191): what a group gives up lands in a topic, with the reason in headers. */
final class DeadLetterChecks {
    private static final String REJECTED = "Offset rejected by client.";
    private static final String TOO_OFTEN = "Offset delivery count exceeded the threshold.";
    private static final String ALLOWED = "errors.deadletterqueue.group.enable";

    private final Fixture fixture;
    private final Checks checks;
    private final ShareChecks share;

    DeadLetterChecks(Fixture fixture, Checks checks) {
        this.fixture = fixture;
        this.checks = checks;
        this.share = new ShareChecks(fixture, checks);
    }

    void run() {
        checks.check("dead-letters-rejected", this::rejected);
        checks.check("dead-letters-copied", this::copied);
        checks.check("dead-letters-delivered-too-often", this::tooOften);
        checks.check("dead-letters-held-too-long", this::heldTooLong);
        checks.check("dead-letters-of-several-partitions", this::several);
        checks.check("dead-letters-of-many-records", this::many);
        checks.check("dead-letters-topic-is-created", this::created);
        checks.check("dead-letters-nowhere-to-go", this::nowhere);
        checks.check("dead-letters-settings", this::settings);
    }

    /** A topic that may be a dead-letter queue, under a name that the broker's prefix allows. */
    private String queue(String name, int partitions, String... configs) throws Exception {
        Map<String, String> all = new LinkedHashMap<>(Map.of(ALLOWED, "true"));
        for (int i = 0; i < configs.length; i += 2) {
            all.put(configs[i], configs[i + 1]);
        }
        String queue = name(name);
        fixture.admin.createTopics(List.of(new NewTopic(queue, partitions, (short) 1).configs(all))).all().get();
        fixture.awaitTopic(queue, partitions);
        return queue;
    }

    private String name(String name) {
        return "dlq." + fixture.name(name);
    }

    /** Takes all records of a topic and rejects those that are `hopeless`. */
    private void reject(String group, String topic, int count, Predicate<ConsumerRecord<byte[], byte[]>> hopeless) {
        int seen = 0;
        try (var member = share.explicit(group, topic)) {
            while (seen < count) {
                var records = some(member);
                for (var record : records) {
                    member.acknowledge(record, hopeless.test(record) ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                }
                commit(member);
                seen += records.size();
            }
            nothing(member);
        }
    }

    private static Map<String, String> headers(ConsumerRecord<byte[], byte[]> record) {
        Map<String, String> headers = new LinkedHashMap<>();
        record.headers().forEach(header -> headers.put(header.key(), text(header.value())));
        return headers;
    }

    private static Map<String, String> reason(String topic, int partition, long offset, String group, int deliveries, String why) {
        Map<String, String> headers = new LinkedHashMap<>();
        headers.put("__dlq.errors.topic", topic);
        headers.put("__dlq.errors.partition", Integer.toString(partition));
        headers.put("__dlq.errors.offset", Long.toString(offset));
        headers.put("__dlq.errors.group", group);
        headers.put("__dlq.errors.delivery.count", Integer.toString(deliveries));
        headers.put("__dlq.errors.message", why);
        return headers;
    }

    private void rejected() throws Exception {
        String topic = fixture.topic("d-rejected", 1);
        String queue = queue("d-rejected", 1);
        fixture.fill(topic, 0, 6);
        String group = share.group("d-rejected", "errors.deadletterqueue.topic.name", queue);
        long before = System.currentTimeMillis();
        reject(group, topic, 6, record -> record.offset() % 3 == 1);
        var letters = fixture.read(queue, 0, 2);
        for (int i = 0; i < 2; i++) {
            var letter = letters.get(i);
            var expected = reason(topic, 0, 3 * i + 1, group, 1, REJECTED);
            equal(new ArrayList<>(expected.entrySet()), new ArrayList<>(headers(letter).entrySet()), "headers");
            that(letter.key() == null && letter.value() == null, "only the headers, unless records are copied");
            that(letter.timestamp() >= before, "the time is that of giving it up");
        }
    }

    /** Also what is compressed, and a record's own headers stay behind. */
    private void copied() throws Exception {
        String topic = fixture.topic("d-copied", 1);
        String queue = queue("d-copied", 1);
        try (var producer = fixture.producer("compression.type", "zstd", "linger.ms", 100)) {
            for (int i = 0; i < 10; i++) {
                var record = new ProducerRecord<>(topic, 0, i == 3 ? null : bytes("k" + i), i == 4 ? null : bytes("v" + i));
                record.headers().add("own", bytes("header"));
                producer.send(record);
            }
            producer.flush();
        }
        String group = share.group(
            "d-copied", "errors.deadletterqueue.topic.name", queue, "errors.deadletterqueue.copy.record.enable", "true");
        reject(group, topic, 10, record -> record.offset() >= 2 && record.offset() < 6);
        List<String> found = new ArrayList<>();
        for (var letter : fixture.read(queue, 0, 4)) {
            found.add(text(letter.key()) + "=" + text(letter.value()));
            equal(reason(topic, 0, found.size() + 1, group, 1, REJECTED), headers(letter), "headers");
        }
        equal(List.of("k2=v2", "null=v3", "k4=null", "k5=v5"), found, "keys and values");
    }

    private void tooOften() throws Exception {
        String topic = fixture.topic("d-often", 1);
        String queue = queue("d-often", 1);
        fixture.fill(topic, 0, 2);
        String group = share.group("d-often", "errors.deadletterqueue.topic.name", queue, "share.delivery.count.limit", "2");
        try (var member = share.explicit(group, topic)) {
            for (int delivery = 1; delivery <= 2; delivery++) {
                some(member).forEach(record -> member.acknowledge(record, AcknowledgeType.RELEASE));
                commit(member);
            }
            nothing(member);
        }
        long offset = 0;
        for (var letter : fixture.read(queue, 0, 2)) {
            equal(reason(topic, 0, offset++, group, 2, TOO_OFTEN), headers(letter), "headers");
        }
    }

    private void heldTooLong() throws Exception {
        String topic = fixture.topic("d-held", 1);
        String queue = queue("d-held", 1);
        fixture.fill(topic, 0, 1);
        String group = share.group(
            "d-held", "errors.deadletterqueue.topic.name", queue,
            "share.delivery.count.limit", "2", "share.record.lock.duration.ms", "1000");
        try (var first = share.explicit(group, topic); var second = share.explicit(group, topic)) {
            hold(first);
            some(second);
            equal(reason(topic, 0, 0, group, 2, TOO_OFTEN), headers(fixture.read(queue, 0, 1).get(0)), "headers");
        }
    }

    /** A queue with fewer partitions has the records of several in one. */
    private void several() throws Exception {
        String topic = fixture.topic("d-several", 3);
        String queue = queue("d-several", 2);
        for (int partition = 0; partition < 3; partition++) {
            fixture.fill(topic, partition, 1);
        }
        reject(share.group("d-several", "errors.deadletterqueue.topic.name", queue), topic, 3, record -> true);
        List<String> from = new ArrayList<>();
        fixture.read(queue, 0, 2).forEach(letter -> from.add(headers(letter).get("__dlq.errors.partition")));
        from.sort(null);
        equal(List.of("0", "2"), from, "in the first partition");
        equal("1", headers(fixture.read(queue, 1, 1).get(0)).get("__dlq.errors.partition"), "in the second");
    }

    /** More than one batch of the queue may hold: none is left out, and none comes twice. */
    private void many() throws Exception {
        String topic = fixture.topic("d-many", 1);
        String queue = queue("d-many", 1, "max.message.bytes", "20000");
        try (var producer = fixture.producer()) {
            for (int i = 0; i < 200; i++) {
                producer.send(new ProducerRecord<>(topic, 0, bytes("k" + i), new byte[1_000]));
            }
            producer.flush();
        }
        String group = share.group(
            "d-many", "errors.deadletterqueue.topic.name", queue, "errors.deadletterqueue.copy.record.enable", "true");
        reject(group, topic, 200, record -> true);
        int next = 0;
        for (var letter : fixture.read(queue, 0, 200)) {
            equal("k" + next, text(letter.key()), "key");
            equal(Integer.toString(next++), headers(letter).get("__dlq.errors.offset"), "offset");
            equal(1_000, letter.value().length, "size of the value");
        }
    }

    private void autoCreate(boolean enable) throws Exception {
        var everyone = new ConfigResource(ConfigResource.Type.BROKER, "");
        var op = set("errors.deadletterqueue.auto.create.topics.enable", Boolean.toString(enable));
        fixture.admin.incrementalAlterConfigs(Map.of(everyone, List.of(op))).all().get();
        // Every broker hears of it a moment later.
        Thread.sleep(500);
    }

    private void created() throws Exception {
        String topic = fixture.topic("d-created", 1);
        fixture.fill(topic, 0, 1);
        String queue = name("d-created");
        autoCreate(true);
        try {
            String group = share.group("d-created", "errors.deadletterqueue.topic.name", queue);
            reject(group, topic, 1, record -> true);
            fixture.awaitTopic(queue, 1);
            equal(reason(topic, 0, 0, group, 1, REJECTED), headers(fixture.read(queue, 0, 1).get(0)), "headers");
        } finally {
            autoCreate(false);
        }
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, queue);
        var config = fixture.admin.describeConfigs(List.of(resource)).all().get().get(resource);
        equal("true", config.get(ALLOWED).value(), "what makes it a dead-letter queue");
        equal("CreateTime", config.get("message.timestamp.type").value(), "whose times stay");
    }

    /** A queue that may not be one gets no letter, and the records are not delivered again. */
    private void nowhere() throws Exception {
        String forbidden = name("d-forbidden");
        fixture.admin.createTopics(List.of(new NewTopic(forbidden, 1, (short) 1))).all().get();
        fixture.awaitTopic(forbidden, 1);
        String elsewhere = fixture.topic("d-elsewhere", 1, Map.of(ALLOWED, "true"));
        for (String queue : List.of(name("d-missing"), forbidden, elsewhere)) {
            String topic = fixture.topic("to-" + queue, 1);
            fixture.fill(topic, 0, 2);
            reject(share.group("to-" + queue, "errors.deadletterqueue.topic.name", queue), topic, 2, record -> true);
        }
        for (String queue : List.of(forbidden, elsewhere)) {
            try (var consumer = fixture.consumer()) {
                var at = new org.apache.kafka.common.TopicPartition(queue, 0);
                equal(0L, consumer.endOffsets(List.of(at)).get(at), "records in " + queue);
            }
        }
        that(!fixture.admin.listTopics().names().get().contains(name("d-missing")), "nobody allowed to create it");
    }

    private void settings() throws Exception {
        var refused = fails(InvalidConfigurationException.class, () ->
            share.group("d-settings", "errors.deadletterqueue.topic.name", "__letters"));
        equal("errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'", refused.getMessage(), "why");
        // Whether there is such a topic is looked at when it is needed.
        share.group("d-settings", "errors.deadletterqueue.topic.name", "any");
    }
}
