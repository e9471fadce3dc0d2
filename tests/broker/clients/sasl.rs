//! Clients in every language on a broker that asks who they are, over TLS, and has rules for what they may do. It is set up as an
//! operator would: the first user is in the broker's settings, the others and their rules are made with Kafka's own tools.

use std::path::{Path, PathBuf};
use std::process::Command;

use thalweg_testkit::certificates::write;
use thalweg_testkit::{Broker, Options, free_ports};

use crate::clients::tls::{Served, said, serve};
use crate::jvm::Jars;
use crate::provider::{Provider, Signer};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
/// Begins all names that alice's rules are about.
const PREFIX: &str = "alices-";

/// Runs each program as alice: the name of its suite, how many checks it has at least, and how it is started.
pub fn run<const N: usize>(java: &Jars, programs: [(&'static str, usize, Command); N]) {
    let options = Options::default()
        .property("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
        .property("listener.name.sasl_ssl.plain.sasl.jaas.config", format!("{PLAIN} required user_admin=\"secret\";"))
        .property("listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms", 2_000)
        .property("delegation.token.secret.key", "of the cluster")
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:admin");
    let mut served = serve("SASL_SSL", options);
    let [token_id, token_hmac] = set_up(&served, java);
    for (suite, checks_min, mut program) in programs {
        program.env("LOGIN_CA", &served.authority).env("LOGIN_USER", "alice").env("LOGIN_PASSWORD", "wonderland");
        program.env("LOGIN_TOKEN_ID", &token_id).env("LOGIN_TOKEN_HMAC", &token_hmac);
        super::run_suite(suite, checks_min, program, [&served.address, PREFIX]);
    }
    served.broker.stop();
}

/// Only alice may do anything, and who she is only her token says.
pub fn token(java: &Jars) {
    let (provider, [port]) = (Provider::start(Signer::new("key")), free_ports());
    let (address, dir) = (format!("127.0.0.1:{port}"), tempfile::tempdir().unwrap());
    let options = Options::default()
        .property("listeners", format!("SASL_PLAINTEXT://{address}"))
        .property("sasl.enabled.mechanisms", "OAUTHBEARER")
        .property("sasl.oauthbearer.jwks.endpoint.url", provider.url("/keys"))
        .property("sasl.oauthbearer.expected.audience", "kafka")
        .property("sasl.oauthbearer.expected.issuer", crate::provider::ISSUER)
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:alice");
    let mut broker = Broker::start(options);
    let (package, endpoint) = ("org.apache.kafka.common.security.oauthbearer", provider.url("/token"));
    let create = |user: &str, topic: &str| {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url={endpoint}\n\
             sasl.login.callback.handler.class={package}.OAuthBearerLoginCallbackHandler\n\
             sasl.jaas.config={package}.OAuthBearerLoginModule required clientId=\"{user}\" clientSecret=\"secret\";\n"
        );
        let login = write(dir.path(), &format!("{user}.properties"), &login);
        let create = format!("--create --topic {topic} --partitions 1 --replication-factor 1");
        let class = "org.apache.kafka.tools.TopicCommand";
        let command = format!("{class} --bootstrap-server {address} --command-config {} {create}\n", login.display());
        let mut tool = java.java("thalweg.clients.Tools");
        tool.env("JAVA_TOOL_OPTIONS", format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={endpoint}"));
        String::from_utf8(said(&mut tool, command.replace(' ', "\t").as_bytes())).unwrap()
    };
    let printed = create("alice", "hers");
    assert!(printed.contains("Created topic hers") && printed.contains("\u{1}0\n"), "{printed}");
    let printed = create("bob", "his");
    assert!(printed.contains("Authorization failed") && !printed.contains("\u{1}0\n"), "{printed}");
    broker.stop();
}

/// A client's properties file.
fn login(served: &Served, mechanism: &str, module: &str, user: &str, password: &str) -> PathBuf {
    let text = format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config={module} required username=\"{user}\" password=\"{password}\";\n",
        served.authority.display()
    );
    write(served.dir.path(), &format!("{user}.properties"), &text)
}

/// Makes alice, her rules, and a token of hers, whose id and HMAC it gives.
fn set_up(served: &Served, java: &Jars) -> [String; 2] {
    let admin = login(served, "PLAIN", PLAIN, "admin", "secret");
    let alice = login(served, "SCRAM-SHA-512", SCRAM, "alice", "wonderland");
    let command = |class: &str, login: &Path, arguments: &str| {
        let login = login.display();
        format!("{class} --bootstrap-server {} --command-config {login} {arguments}\n", served.address)
    };
    let password = |credential: &str| {
        let arguments = format!("--alter --entity-type users --entity-name alice --add-config {credential}");
        command("org.apache.kafka.tools.ConfigCommand", &admin, &arguments)
    };
    let commands = [
        // A user's credentials are altered one by one.
        password("SCRAM-SHA-256=[password=wonderland]"),
        password("SCRAM-SHA-512=[iterations=8192,password=wonderland]"),
        command(
            "org.apache.kafka.tools.AclCommand",
            &admin,
            &format!(
                "--add --allow-principal User:alice --producer --consumer --resource-pattern-type prefixed \
                 --topic {PREFIX} --group {PREFIX} --transactional-id {PREFIX}"
            ),
        ),
        command("org.apache.kafka.tools.DelegationTokenCommand", &alice, "--create --max-life-time-period -1"),
    ];
    let printed = said(&mut java.java("thalweg.clients.Tools"), commands.concat().replace(' ', "\t").as_bytes());
    let printed = String::from_utf8(printed).unwrap();
    assert_eq!(printed.matches("\u{1}0\n").count(), commands.len(), "a tool failed:\n{printed}");
    let mut lines = printed.lines().skip_while(|line| !line.starts_with("TOKENID"));
    let mut words = lines.nth(2).unwrap_or_else(|| panic!("no token:\n{printed}")).split_whitespace();
    [(); 2].map(|()| words.next().unwrap().to_owned())
}
