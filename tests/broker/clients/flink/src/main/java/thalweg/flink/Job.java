package thalweg.flink;

import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Copies the topic `input` to `output` exactly once: BOOTSTRAP DIRECTORY [CHECKPOINT].
 *
 * <p>The test decides when it takes a checkpoint. A file `checkpoint` or `savepoint` in the directory asks for one, and
 * the file `path` answers. The job ends after a savepoint. If it fails, the file `failure` has the reason.
 */
public final class Job {
    private static final int PARALLELISM = 2;

    public static void main(String[] arguments) throws Exception {
        Path directory = Path.of(arguments[1]);
        Configuration settings = settings(directory);
        JobGraph graph = graph(arguments[0], settings);
        if (arguments.length > 2) {
            graph.setSavepointRestoreSettings(SavepointRestoreSettings.forPath(arguments[2], false));
        }

        MiniCluster cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
                .setConfiguration(settings)
                .setNumSlotsPerTaskManager(PARALLELISM)
                .withRandomPorts()
                .build());
        cluster.start();
        JobID job = cluster.submitJob(graph).get().getJobID();
        CompletableFuture<JobResult> result = cluster.requestJobResult(job);

        while (!result.isDone()) {
            if (Files.deleteIfExists(directory.resolve("checkpoint"))) {
                publish(directory, "path", cluster.triggerCheckpoint(job).get());
            } else if (Files.deleteIfExists(directory.resolve("savepoint"))) {
                String target = directory.resolve("savepoints").toUri().toString();
                publish(directory, "path", cluster.stopWithSavepoint(job, target, false, SavepointFormatType.CANONICAL).get());
            }
            Thread.sleep(50);
        }
        if (result.get().getSerializedThrowable().isPresent()) {
            publish(directory, "failure", result.get().getSerializedThrowable().get().getFullStringifiedStackTrace());
        }
        // The test ends the process.
        Thread.sleep(Long.MAX_VALUE);
    }

    private static Configuration settings(Path directory) {
        Configuration settings = new Configuration();
        settings.setString("execution.checkpointing.dir", directory.resolve("checkpoints").toUri().toString());
        settings.setString("execution.checkpointing.num-retained", "100");
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        settings.setString("restart-strategy.type", "none");
        settings.setString("heartbeat.timeout", "600s");
        settings.setString("pekko.ask.timeout", "600s");
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("jobmanager.bind-host", "127.0.0.1");
        return settings;
    }

    private static JobGraph graph(String bootstrap, Configuration settings) {
        KafkaSource<String> source = KafkaSource.<String>builder()
                .setBootstrapServers(bootstrap)
                .setTopics("input")
                .setGroupId("job")
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .setProperty("isolation.level", "read_committed")
                .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
                .setBootstrapServers(bootstrap)
                .setRecordSerializer(KafkaRecordSerializationSchema.builder()
                        .setTopic("output")
                        .setValueSerializationSchema(new SimpleStringSchema())
                        .build())
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("job")
                .setProperty("transaction.timeout.ms", "900000")
                .build();

        StreamExecutionEnvironment environment = new StreamExecutionEnvironment(settings);
        environment.setParallelism(PARALLELISM);
        environment.enableCheckpointing(Duration.ofDays(3650).toMillis());
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("source").sinkTo(sink).uid("sink");
        return environment.getStreamGraph().getJobGraph();
    }

    private static void publish(Path directory, String name, String text) throws Exception {
        Path draft = Files.writeString(directory.resolve(name + ".part"), text);
        Files.move(draft, directory.resolve(name), StandardCopyOption.ATOMIC_MOVE);
    }
}
