//! Kafka's Java tools with Kerberos: both families of ciphers, a ticket cache, rules, quotas and delegation tokens.

use thalweg_testkit::kerberos::{Kdc, SERVICE, SHA1, SHA2};
use thalweg_testkit::{Broker, Options};

use crate::clients::tls::said;
use crate::jvm::Jars;

pub fn run(java: &Jars) {
    let Some(kdc) = Kdc::start() else { return };
    let keytab = kdc.add(SERVICE, &[SHA1]);
    let options = Options::default()
        .property("sasl.enabled.mechanisms", "GSSAPI,SCRAM-SHA-256")
        .property("connections.max.reauth.ms", 1_500)
        .property("delegation.token.secret.key", "of the cluster")
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:admin");
    let (options, address) = kdc.configure(options, &keytab);
    let broker = Broker::start(options);
    let tools = |commands: &[(&str, &str, &str)]| {
        let line = |(class, login, arguments): &(&str, &str, &str)| {
            format!(
                "org.apache.kafka.tools.{class} --bootstrap-server {address} --command-config {login} {arguments}\n"
            )
        };
        let mut tools = java.java("thalweg.clients.Tools");
        tools.env("JAVA_TOOL_OPTIONS", format!("-Djava.security.krb5.conf={}", kdc.config().display()));
        let input = commands.iter().map(line).collect::<String>().replace(' ', "\t");
        let printed = String::from_utf8(said(&mut tools, input.as_bytes())).unwrap();
        assert_eq!(printed.matches("\u{1}0\n").count(), commands.len(), "a tool failed:\n{printed}");
        printed
    };

    let admin = kdc.user("admin", &[SHA1]);
    tools(&[
        ("TopicCommand", &admin, "--create --topic orders --partitions 1"),
        ("AclCommand", &admin, "--add --allow-principal User:alice --producer --topic orders"),
        ("ConfigCommand", &admin, "--alter --user alice --add-config producer_byte_rate=20000"),
    ]);

    kdc.rotate(SERVICE, &[SHA2], &keytab);
    kdc.kinit("alice", &kdc.add("alice", &[SHA2]));
    let alice = kdc.login("cached", &format!("useTicketCache=true ticketCache=\"{}\"", kdc.path("cache").display()));
    let logins = broker.metric("thalweg_authentications_total");
    let printed = tools(&[
        (
            "ProducerPerformance",
            &alice,
            "--topic orders --num-records 300 --record-size 1000 --throughput 60 --print-metrics",
        ),
        ("DelegationTokenCommand", &alice, "--create --max-life-time-period -1"),
    ]);
    let figure = |name: &str| {
        let line = printed.lines().find(|line| line.starts_with(&format!("producer-metrics:{name}:"))).unwrap();
        line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()
    };
    assert!(figure("record-error-total") == 0.0 && figure("successful-reauthentication-total") > 0.0, "{printed}");
    assert!(figure("produce-throttle-time-max") > 0.0, "{printed}");
    assert!(printed.contains("User:alice") && broker.metric("thalweg_authentications_total") > logins, "{printed}");
}
