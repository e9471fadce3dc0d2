package thalweg.clients;

import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.BrokerFeatures;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.FeatureVersion;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.server.config.ConfigSynonym;
import org.apache.kafka.server.config.DynamicBrokerConfig;
import org.apache.kafka.server.config.QuotaConfig;
import org.apache.kafka.server.config.ServerTopicConfigSynonyms;
import org.apache.kafka.storage.internals.log.LogConfig;

/** What this release of Kafka says of itself: tables, each behind a line with its name. */
public final class Release {
    private Release() {}

    public static void main(String[] args) {
        apis();
        errors();
        features();
        Map<String, String> modes = DynamicBrokerConfig.dynamicConfigUpdateModes();
        Map<String, ConfigDef.ConfigKey> broker = new TreeMap<>(AbstractKafkaConfig.CONFIG_DEF.configKeys());
        // Which can only be set while it runs.
        broker.putAll(QuotaConfig.brokerQuotaConfigs().configKeys());
        settings("broker", broker, modes);
        settings("topic", LogConfig.configKeys(), null);
        settings("group", GroupConfig.CONFIG_DEF.configKeys(), null);
        table("synonyms", "topic setting", "broker keys that its default comes from");
        new TreeMap<>(ServerTopicConfigSynonyms.ALL_TOPIC_CONFIG_SYNONYMS).forEach((name, synonyms) ->
            row(name, synonyms.stream().map(ConfigSynonym::name).collect(Collectors.joining(" "))));
    }

    private static void table(String name, String... columns) {
        System.out.println("== " + name);
        System.out.println("# " + String.join(", ", columns));
    }

    private static void row(Object... cells) {
        System.out.println(List.of(cells).stream().map(String::valueOf).collect(Collectors.joining("\t")));
    }

    /** Without versions that may still change. */
    private static void apis() {
        table("apis", "key", "name", "oldest version", "newest version");
        ApiKeys.brokerApis().stream().filter(api -> api.latestVersion(false) >= api.oldestVersion())
            .sorted(Comparator.comparingInt(api -> api.id))
            .forEach(api -> row(api.id, api.name, api.oldestVersion(), api.latestVersion(false)));
    }

    private static void errors() {
        table("errors", "code", "name", "retriable");
        for (Errors error : Errors.values()) {
            row(error.code(), error.name(), error.exception() instanceof RetriableException);
        }
    }

    private static void features() {
        table("features", "name", "oldest level", "newest level", "what the newest needs");
        Map<String, String> needs = new TreeMap<>();
        for (Feature feature : Feature.PRODUCTION_FEATURES) {
            FeatureVersion newest = feature.fromFeatureLevel(feature.latestProduction(), false);
            needs.put(feature.featureName(), new TreeMap<>(newest.dependencies()).toString());
        }
        new TreeMap<>(BrokerFeatures.createDefault(false).supportedFeatures().features()).forEach((name, range) ->
            row(name, range.min(), range.max(), needs.getOrDefault(name, "{}")));
        table("metadata-versions", "level", "name");
        IntStream.rangeClosed(MetadataVersion.MINIMUM_VERSION.featureLevel(), MetadataVersion.latestProduction().featureLevel())
            .mapToObj(level -> MetadataVersion.fromFeatureLevel((short) level))
            .forEach(version -> row(version.featureLevel(), version));
    }

    private static void settings(String name, Map<String, ConfigDef.ConfigKey> keys, Map<String, String> modes) {
        table(name, "name", "type", "default", "valid values", "importance", "internal", modes == null ? "-" : "update mode");
        new TreeMap<>(keys).values().forEach(key -> row(
            key.name, key.type, key.hasDefault() ? text(key.defaultValue) : "NODEF",
            key.validator == null ? "-" : key.validator.toString().replaceAll("\\s+", " "),
            key.importance, key.internalConfig ? "internal" : "-", modes == null ? "-" : modes.getOrDefault(key.name, "read-only")));
    }

    private static String text(Object value) {
        if (value == null) {
            return "NULL";
        }
        return value instanceof Collection<?> list
            ? list.stream().map(String::valueOf).collect(Collectors.joining(","))
            : value instanceof Class<?> type ? type.getName() : String.valueOf(value);
    }
}
