package thalweg.oldest;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** What programs on the oldest client of Kafka 4 do every day: {@code Main BOOTSTRAP PREFIX}. */
public final class Main {
    private static final int RECORDS = 100;
    private static final long PATIENCE_NANOS = Duration.ofSeconds(60).toNanos();

    private interface Body {
        void run() throws Exception;
    }

    private final String bootstrap;
    private final String topic;
    private final Admin admin;
    private boolean failed;

    private Main(String bootstrap, String prefix) {
        this.bootstrap = bootstrap;
        this.topic = prefix + "oldest";
        this.admin = Admin.create(settings(Map.of()));
    }

    public static void main(String[] arguments) {
        Main main = new Main(arguments[0], arguments[1]);
        main.run();
        main.admin.close();
        System.exit(main.failed ? 1 : 0);
    }

    private void run() {
        check("create", () -> admin.createTopics(List.of(new NewTopic(topic, Optional.of(2), Optional.of((short) 1)))).all().get());
        check("produce", () -> produce(Map.of("compression.type", "zstd"), "plain"));
        check("commit a transaction", () -> produce(Map.of("transactional.id", topic), "committed"));
        check("abort a transaction", this::abort);
        check("read in a classic group", () -> read("classic"));
        check("read in a consumer group", () -> read("consumer"));
        check("alter settings", this::alter);
        check("delete", () -> {
            admin.deleteConsumerGroups(List.of(topic + "-classic", topic + "-consumer")).all().get();
            admin.deleteTopics(List.of(topic)).all().get();
        });
    }

    private void check(String name, Body body) {
        try {
            body.run();
            System.out.println("ok " + name);
        } catch (Exception | AssertionError thrown) {
            failed = true;
            System.out.println("not ok " + name + ": " + thrown);
            thrown.printStackTrace();
        }
    }

    private Map<String, Object> settings(Map<String, Object> more) {
        Map<String, Object> all = new HashMap<>(more);
        all.put("bootstrap.servers", bootstrap);
        return all;
    }

    private KafkaProducer<String, String> producer(Map<String, Object> more) {
        return new KafkaProducer<>(settings(more), new StringSerializer(), new StringSerializer());
    }

    private void produce(Map<String, Object> more, String word) {
        try (KafkaProducer<String, String> producer = producer(more)) {
            boolean isTransaction = more.containsKey("transactional.id");
            if (isTransaction) {
                producer.initTransactions();
                producer.beginTransaction();
            }
            List<java.util.concurrent.Future<?>> sent = new ArrayList<>();
            for (int n = 0; n < RECORDS; n++) {
                sent.add(producer.send(new ProducerRecord<>(topic, n % 2, "key", word + n)));
            }
            if (isTransaction) {
                producer.commitTransaction();
            }
            for (var record : sent) {
                record.get();
            }
        } catch (Exception exception) {
            throw new AssertionError(exception);
        }
    }

    private void abort() {
        try (KafkaProducer<String, String> producer = producer(Map.of("transactional.id", topic))) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, 0, "key", "aborted"));
            producer.flush();
            producer.abortTransaction();
        }
    }

    /** Everything but what was aborted, and the offsets behind it. */
    private void read(String protocol) throws Exception {
        String group = topic + "-" + protocol;
        Map<String, Object> settings = settings(Map.of("group.id", group, "group.protocol", protocol, "auto.offset.reset", "earliest", "isolation.level", "read_committed", "enable.auto.commit", false));
        List<String> values = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            long deadline = System.nanoTime() + PATIENCE_NANOS;
            while (values.size() < 2 * RECORDS && System.nanoTime() < deadline) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> values.add(record.value()));
            }
            consumer.commitSync();
        }
        equal(2 * RECORDS, values.size());
        equal(false, values.contains("aborted"));
        Map<TopicPartition, OffsetAndMetadata> committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
        equal(2, committed.size());
    }

    private void alter() throws Exception {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        AlterConfigOp set = new AlterConfigOp(new ConfigEntry("retention.ms", "86400000"), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(set))).all().get();
        long deadline = System.nanoTime() + PATIENCE_NANOS;
        String found = null;
        while (!"86400000".equals(found) && System.nanoTime() < deadline) {
            found = admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value();
        }
        equal("86400000", found);
    }

    private static void equal(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }
}
