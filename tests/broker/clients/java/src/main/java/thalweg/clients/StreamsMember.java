package thalweg.clients;

import java.nio.file.Path;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * One thread of a Streams application in a streams group (KIP-1071), until it is told to end: `StreamsMember BOOTSTRAP GROUP
 * TOPIC DIRECTORY`. It counts the topic's records by key.
 */
public final class StreamsMember {
    private StreamsMember() {}

    public static void main(String[] args) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(args[2], Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey()
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts"))
                .withKeySerde(Serdes.String())
                .withValueSerde(Serdes.Long()));
        Properties properties = new Properties();
        properties.put("bootstrap.servers", args[0]);
        properties.put(StreamsConfig.APPLICATION_ID_CONFIG, args[1]);
        properties.put(StreamsConfig.CLIENT_ID_CONFIG, "reader");
        properties.put(StreamsConfig.STATE_DIR_CONFIG, Path.of(args[3]).toString());
        properties.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, "streams");
        properties.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 100);
        properties.put(StreamsConfig.NUM_STREAM_THREADS_CONFIG, 1);
        KafkaStreams streams = new KafkaStreams(builder.build(), properties);
        // A member that only goes away would be a member until its session ends.
        KafkaStreams.CloseOptions leaves = new KafkaStreams.CloseOptions().leaveGroup(true);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leaves)));
        streams.start();
    }
}
