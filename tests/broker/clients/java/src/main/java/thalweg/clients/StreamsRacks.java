package thalweg.clients;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeStreamsGroupsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.clients.admin.StreamsGroupMemberAssignment;
import org.apache.kafka.clients.admin.StreamsGroupMemberDescription;
import org.apache.kafka.clients.admin.StreamsGroupTopologyDescriptionStatus;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * A Streams application in a streams group (KIP-1071), whose four instances are in two zones: `StreamsRacks BOOTSTRAP DIRECTORY`. Prints `ok`
 * or `not ok` for each result, and writes what the application says of its topology into `DIRECTORY/topology`.
 */
public final class StreamsRacks {
    private static final String GROUP = "racks";
    private static final int PARTITIONS = 4;
    private static final List<String> ZONES = List.of("a", "a", "b", "b");
    private static final Duration PATIENCE = Duration.ofSeconds(90);

    private final String bootstrap;
    private final Path directory;
    private final Topology topology = topology();
    private final Admin admin;

    private StreamsRacks(String bootstrap, Path directory) {
        this.bootstrap = bootstrap;
        this.directory = directory;
        this.admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
    }

    public static void main(String[] args) throws Exception {
        StreamsRacks program = new StreamsRacks(args[0], Path.of(args[1]));
        System.exit(program.run() ? 0 : 1);
    }

    private boolean run() throws Exception {
        admin.createTopics(List.of("orders", "places", "counts").stream()
            .map(name -> new NewTopic(name, PARTITIONS, (short) -1)).toList()).all().get();
        set(Map.of("streams.num.standby.replicas", "1", "streams.rack.aware.assignment.tags", "zone", "streams.assignor.name", "sticky"));
        Files.writeString(directory.resolve("topology"), topology.describe().toString());
        List<KafkaStreams> instances = new ArrayList<>();
        for (int at = 0; at < ZONES.size(); at++) {
            instances.add(start(at));
        }
        boolean good = check("copies_are_in_other_zones", this::spread);
        good &= check("the_application_is_described", this::described);
        StreamsGroupDescription before = group();
        // A static member says that it will be back.
        instances.get(3).close(PATIENCE);
        instances.set(3, start(3));
        good &= check("a_static_member_comes_back_to_its_tasks", () -> cameBack(before));
        for (KafkaStreams instance : instances) {
            instance.close(PATIENCE);
        }
        return good;
    }

    private static Topology topology() {
        StreamsBuilder builder = new StreamsBuilder();
        Consumed<String, String> strings = Consumed.with(Serdes.String(), Serdes.String());
        builder.globalTable("places", strings);
        builder.stream("orders", strings)
            .groupByKey(Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.with(Serdes.String(), Serdes.Long()))
            .toStream()
            .to("counts", Produced.with(Serdes.String(), Serdes.Long()));
        return builder.build();
    }

    private KafkaStreams start(int at) {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", bootstrap);
        properties.put(StreamsConfig.APPLICATION_ID_CONFIG, GROUP);
        properties.put(StreamsConfig.STATE_DIR_CONFIG, directory.resolve("instance" + at).toString());
        properties.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, "streams");
        properties.put(StreamsConfig.clientTagPrefix("zone"), ZONES.get(at));
        properties.put(StreamsConfig.consumerPrefix("group.instance.id"), "instance" + at);
        KafkaStreams streams = new KafkaStreams(topology, properties);
        streams.start();
        return streams;
    }

    private void set(Map<String, String> settings) throws Exception {
        List<AlterConfigOp> set = settings.entrySet().stream()
            .map(entry -> new AlterConfigOp(new ConfigEntry(entry.getKey(), entry.getValue()), AlterConfigOp.OpType.SET)).toList();
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, GROUP), set)).all().get();
    }

    private StreamsGroupDescription group() throws Exception {
        DescribeStreamsGroupsOptions options = new DescribeStreamsGroupsOptions().includeTopologyDescription(true);
        return admin.describeStreamsGroups(List.of(GROUP), options).describedGroups().get(GROUP).get();
    }

    /** Where each task and its copy are. Null as long as somebody is still missing. */
    private static Map<String, List<String>> zones(StreamsGroupDescription group) {
        Map<String, List<String>> zones = new TreeMap<>();
        for (StreamsGroupMemberDescription member : group.members()) {
            StreamsGroupMemberAssignment has = member.assignment();
            for (List<StreamsGroupMemberAssignment.TaskIds> tasks : List.of(has.activeTasks(), has.standbyTasks())) {
                for (StreamsGroupMemberAssignment.TaskIds ids : tasks) {
                    ids.partitions().forEach(partition -> zones
                        .computeIfAbsent(ids.subtopologyId() + "_" + partition, task -> new ArrayList<>())
                        .add(member.clientTags().get("zone")));
                }
            }
        }
        zones.values().forEach(list -> list.sort(null));
        return zones;
    }

    private String spread() throws Exception {
        StreamsGroupDescription group = group();
        Map<String, List<String>> zones = zones(group);
        boolean good = group.groupState() == GroupState.STABLE
            && group.members().size() == ZONES.size()
            && zones.size() == PARTITIONS
            && zones.values().stream().allMatch(List.of("a", "b")::equals);
        return good ? null : group.groupState() + " " + zones;
    }

    private String described() throws Exception {
        StreamsGroupDescription group = group();
        boolean good = group.topologyDescriptionStatus() == StreamsGroupTopologyDescriptionStatus.AVAILABLE
            && group.assignorName().equals(Optional.of("sticky"));
        return good ? null : group.toString();
    }

    private static Map<String, StreamsGroupMemberAssignment> byInstance(StreamsGroupDescription group) {
        Map<String, StreamsGroupMemberAssignment> assignments = new TreeMap<>();
        group.members().forEach(member -> assignments.put(member.instanceId().orElse("?"), member.assignment()));
        return assignments;
    }

    private static List<String> members(StreamsGroupDescription group) {
        return group.members().stream().map(StreamsGroupMemberDescription::memberId).sorted().toList();
    }

    private String cameBack(StreamsGroupDescription before) throws Exception {
        StreamsGroupDescription after = group();
        boolean good = after.groupState() == GroupState.STABLE
            && after.groupEpoch() == before.groupEpoch()
            && !members(after).equals(members(before))
            && byInstance(after).equals(byInstance(before));
        return good ? null : before + " became " + after;
    }

    /** Asks again until nothing is wrong any more. */
    private static boolean check(String name, Callable<String> wrong) throws Exception {
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        String found = wrong.call();
        while (found != null && System.nanoTime() < deadline) {
            Thread.sleep(200);
            found = wrong.call();
        }
        System.out.println(found == null ? "ok " + name : "not ok " + name + ": " + found);
        return found == null;
    }
}
