package thalweg.clients;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * A word count with exactly_once_v2 that goes on with what its cluster has: `StreamsSite BOOTSTRAP DIRECTORY LINES`.
 * It adds lines, and prints `counted N` as its output grows. Each word's count must then run 1, 2, 3 ... up to the
 * number of times that the word is in the topic `lines`.
 */
public final class StreamsSite {
    private static final List<String> WORDS = List.of("bed", "deepest", "line", "river", "slope", "valley", "water");
    private static final Duration PATIENCE = Duration.ofSeconds(90);

    private StreamsSite() {}

    public static void main(String[] args) throws Exception {
        String bootstrap = args[0];
        KafkaStreams streams = start(bootstrap, args[1]);
        Map<String, Long> counted = new HashMap<>();
        Consumer<ConsumerRecord<String, String>> count = record ->
            Checks.equal(counted.merge(record.key(), 1L, Long::sum).toString(), record.value(), record.key());
        Checks checks = new Checks();
        checks.check("word_count_is_exact", () -> {
            Reader counts = new Reader(bootstrap, "counts");
            StringSerializer text = new StringSerializer();
            Random random = new Random();
            try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), text, text)) {
                for (int line = 0; line < Integer.parseInt(args[2]); line++) {
                    String words = WORDS.get(random.nextInt(WORDS.size())) + " " + WORDS.get(line % WORDS.size());
                    producer.send(new ProducerRecord<>("lines", Integer.toString(line), words));
                    Thread.sleep(5);
                    counts.consumer.poll(Duration.ZERO).forEach(count);
                    if (line % 100 == 0) {
                        System.out.println("counted " + total(counted));
                    }
                }
            }
            Map<String, Long> expected = new HashMap<>();
            Reader lines = new Reader(bootstrap, "lines");
            lines.until(lines::isAtEnd, record ->
                List.of(record.value().split(" ")).forEach(word -> expected.merge(word, 1L, Long::sum)));
            counts.until(() -> total(counted) >= total(expected), count);
            streams.close(PATIENCE);
            counts.until(counts::isAtEnd, count);
            Checks.equal(expected, counted, "the counts");
            System.out.println("# " + total(counted) + " words");
        });
        System.exit(checks.failed());
    }

    private static long total(Map<String, Long> counts) {
        return counts.values().stream().mapToLong(Long::longValue).sum();
    }

    private static KafkaStreams start(String bootstrap, String directory) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("lines")
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word)
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to("counts");
        Properties settings = new Properties();
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "words");
        settings.put(StreamsConfig.STATE_DIR_CONFIG, directory);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        // The members of an earlier run leave their group soon.
        settings.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000);
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(thrown -> {
            System.out.println("# a stream thread is replaced: " + thrown);
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
        return streams;
    }

    /** Reads the committed records of a topic from its beginning. */
    private static final class Reader {
        private final KafkaConsumer<String, String> consumer;

        Reader(String bootstrap, String topic) {
            Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed");
            consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            consumer.assign(consumer.partitionsFor(topic).stream().map(it -> new TopicPartition(topic, it.partition())).toList());
            consumer.seekToBeginning(consumer.assignment());
        }

        boolean isAtEnd() {
            var ends = consumer.endOffsets(consumer.assignment()).entrySet();
            return ends.stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue());
        }

        void until(BooleanSupplier isDone, Consumer<ConsumerRecord<String, String>> take) {
            long deadline = System.nanoTime() + PATIENCE.toNanos();
            while (!isDone.getAsBoolean() && System.nanoTime() < deadline) {
                consumer.poll(Duration.ofMillis(200)).forEach(take);
            }
        }
    }
}
