package thalweg.clients;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.GroupAuthorizationException;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.errors.TransactionalIdAuthorizationException;

/** Java clients over TLS, as a user or with a user's token: {@code Logins BOOTSTRAP PREFIX}; see sasl.rs. */
public final class Logins {
    private static final String USER = System.getenv("LOGIN_USER");
    private static final String PASSWORD = System.getenv("LOGIN_PASSWORD");

    private final Checks checks = new Checks();
    private final String bootstrap;
    private final String prefix;
    private final Fixture user;

    private Logins(String bootstrap, String prefix) {
        this.bootstrap = bootstrap;
        this.prefix = prefix;
        this.user = as("SCRAM-SHA-512", USER, PASSWORD, false);
    }

    public static void main(String[] args) {
        Logins logins = new Logins(args[0], args[1]);
        logins.run();
        logins.user.close();
        System.exit(logins.checks.failed() == 0 ? 0 : 1);
    }

    private void run() {
        checks.check("records", this::records);
        checks.check("transaction", this::transaction);
        checks.check("wrong-password", this::wrongPassword);
        checks.check("no-rule", this::noRule);
        checks.check("token", this::token);
        checks.check("reauthentication", this::reauthentication);
    }

    private Fixture as(String mechanism, String name, String password, boolean isToken) {
        Map<String, String> login = new HashMap<>();
        login.put("security.protocol", "SASL_SSL");
        login.put("ssl.truststore.type", "PEM");
        login.put("ssl.truststore.location", System.getenv("LOGIN_CA"));
        login.put("sasl.mechanism", mechanism);
        String module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        login.put("sasl.jaas.config", module + " required username=\"" + name + "\" password=\"" + password + "\" tokenauth=\"" + isToken + "\";");
        return new Fixture(bootstrap, prefix, login);
    }

    private void records() throws Exception {
        String topic = user.topic("java", 1);
        user.fill(topic, 0, 100);
        for (String protocol : List.of("classic", "consumer")) {
            try (var consumer = user.consumer("group.id", user.name("java-" + protocol), "group.protocol", protocol)) {
                consumer.subscribe(List.of(topic));
                Fixture.poll(consumer, 100);
                consumer.commitSync();
            }
        }
    }

    private void transaction() throws Exception {
        String topic = user.topic("java-transaction", 1);
        try (var producer = user.producer("transactional.id", user.name("java"))) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(record(topic)).get();
            producer.commitTransaction();
        }
        user.read(topic, 0, 1);
        try (var producer = user.producer("transactional.id", "others-java")) {
            Checks.fails(TransactionalIdAuthorizationException.class, producer::initTransactions);
        }
    }

    private void wrongPassword() {
        refused(as("SCRAM-SHA-512", USER, PASSWORD + "!", false));
        refused(as("SCRAM-SHA-512", "nobody", PASSWORD, false));
    }

    private static void refused(Fixture wrong) {
        try (wrong; var producer = wrong.producer()) {
            var error = Checks.fails(SaslAuthenticationException.class, () -> producer.partitionsFor(wrong.name("java")));
            Checks.equal("Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-512", error.getMessage(), "why");
        }
    }

    private void noRule() {
        try (var producer = user.producer()) {
            Checks.fails(TopicAuthorizationException.class, () -> producer.send(record("others-java")).get());
        }
        try (var consumer = user.consumer("group.id", user.name("java-denied"))) {
            consumer.subscribe(List.of("others-java"));
            Checks.fails(TopicAuthorizationException.class, () -> Fixture.poll(consumer, 1));
        }
        for (String protocol : List.of("classic", "consumer")) {
            try (var consumer = user.consumer("group.id", "others-java", "group.protocol", protocol)) {
                consumer.subscribe(List.of(user.name("java")));
                Checks.fails(GroupAuthorizationException.class, () -> Fixture.poll(consumer, 1));
            }
        }
    }

    private void token() throws Exception {
        String hmac = System.getenv("LOGIN_TOKEN_HMAC");
        try (var holder = as("SCRAM-SHA-512", System.getenv("LOGIN_TOKEN_ID"), hmac, true)) {
            String topic = holder.topic("java-token", 1);
            holder.fill(topic, 0, 10);
            holder.read(topic, 0, 10);
        }
    }

    /** Sessions with this mechanism last two seconds. */
    private void reauthentication() throws Exception {
        String topic = user.topic("java-session", 1);
        try (var fixture = as("SCRAM-SHA-256", USER, PASSWORD, false); var producer = fixture.producer()) {
            producer.send(record(topic)).get();
            double connections = metric(producer, "connection-creation-total");
            long deadline = System.nanoTime() + Fixture.PATIENCE.toNanos();
            while (metric(producer, "successful-reauthentication-total") < 3) {
                Checks.that(System.nanoTime() < deadline, "the producer never authenticated again");
                producer.send(record(topic)).get();
                Thread.sleep(10);
            }
            Checks.equal(connections, metric(producer, "connection-creation-total"), "connections");
            Checks.equal(0.0, metric(producer, "failed-reauthentication-total"), "refusals");
        }
    }

    private static double metric(KafkaProducer<?, ?> producer, String name) {
        var found = producer.metrics().entrySet().stream().filter(metric -> metric.getKey().name().equals(name) && metric.getKey().group().equals("producer-metrics"));
        return (double) found.findFirst().orElseThrow().getValue().metricValue();
    }

    private static ProducerRecord<byte[], byte[]> record(String topic) {
        return new ProducerRecord<>(topic, Fixture.bytes("value"));
    }
}
