package thalweg.clients;

import static thalweg.clients.Checks.fails;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.PolicyViolationException;

/** Prints the message with which the admin client reports a violated policy: `Violation BOOTSTRAP TOPIC PARTITIONS`. */
public final class Violation {
    private Violation() {}

    public static void main(String[] args) {
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
            var topic = new NewTopic(args[1], Integer.parseInt(args[2]), (short) 1);
            var refusal = fails(PolicyViolationException.class, () -> admin.createTopics(List.of(topic)).all().get());
            System.out.println(refusal.getMessage());
        }
    }
}
