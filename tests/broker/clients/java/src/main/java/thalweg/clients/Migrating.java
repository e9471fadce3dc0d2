package thalweg.clients;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Clients that outlive their cluster: `Migrating BOOTSTRAP HALF FILE`. They write and read HALF values, print `paused`,
 * and do as many again once FILE exists. The consumers poll throughout.
 */
public final class Migrating {
    private static final List<String> TOPICS = List.of("java-plain", "java-transactions");
    private static final Duration PATIENCE = Duration.ofSeconds(180);
    private static final int ATTEMPTS_MAX = 5;

    private final String bootstrap;
    private final KafkaProducer<String, String> plain;
    private final KafkaProducer<String, String> transactional;
    private final List<Reader> readers;

    private Migrating(String bootstrap) {
        this.bootstrap = bootstrap;
        StringSerializer text = new StringSerializer();
        plain = new KafkaProducer<>(settings(Map.of("compression.type", "gzip")), text, text);
        transactional = new KafkaProducer<>(settings(Map.of("transactional.id", "java")), text, text);
        readers = List.of(new Reader("classic"), new Reader("consumer"));
    }

    public static void main(String[] args) throws Exception {
        Migrating clients = new Migrating(args[0]);
        int half = Integer.parseInt(args[1]);
        Checks checks = new Checks();
        clients.transactional.initTransactions();
        checks.check("before_the_switch", () -> clients.run(0, half));
        System.out.println("paused");
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        while (!Files.exists(Path.of(args[2])) && System.nanoTime() < deadline) {
            clients.readers.forEach(Reader::poll);
        }
        checks.check("after_the_switch", () -> clients.run(half, 2 * half));
        System.exit(checks.failed());
    }

    private Map<String, Object> settings(Map<String, Object> own) {
        Map<String, Object> settings = new HashMap<>(own);
        settings.put("bootstrap.servers", bootstrap);
        return settings;
    }

    private void run(int from, int end) throws Exception {
        for (int number = from; number < end; number++) {
            plain.send(new ProducerRecord<>(TOPICS.get(0), Integer.toString(number))).get();
            transact("aborted", false);
            transact(Integer.toString(number), true);
        }
        List<String> expected = IntStream.range(0, end).mapToObj(Integer::toString).toList();
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        for (Reader reader : readers) {
            while (reader.seen.values().stream().anyMatch(seen -> seen.size() < end) && System.nanoTime() < deadline) {
                readers.forEach(Reader::poll);
            }
            TOPICS.forEach(topic -> Checks.equal(expected, reader.seen.get(topic), topic));
            reader.consumer.commitSync();
        }
    }

    /** An application aborts a failed transaction, and repeats it. */
    private void transact(String value, boolean commits) throws InterruptedException {
        for (int attempt = 1; ; attempt++) {
            try {
                transactional.beginTransaction();
                transactional.send(new ProducerRecord<>(TOPICS.get(1), value)).get();
                if (commits) {
                    transactional.commitTransaction();
                } else {
                    transactional.abortTransaction();
                }
                return;
            } catch (KafkaException | ExecutionException failure) {
                Checks.that(attempt < ATTEMPTS_MAX, failure.toString());
                System.out.println("# a transaction is repeated: " + failure);
                transactional.abortTransaction();
            }
        }
    }

    private final class Reader {
        private final KafkaConsumer<String, String> consumer;
        private final Map<String, List<String>> seen = new HashMap<>();

        Reader(String protocol) {
            Map<String, Object> own = Map.of("group.id", protocol, "group.protocol", protocol,
                "auto.offset.reset", "earliest", "isolation.level", "read_committed");
            consumer = new KafkaConsumer<>(settings(own), new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(TOPICS);
            TOPICS.forEach(topic -> seen.put(topic, new ArrayList<>()));
        }

        void poll() {
            consumer.poll(Duration.ofMillis(100)).forEach(record -> seen.get(record.topic()).add(record.value()));
        }
    }
}
