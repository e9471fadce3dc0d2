//! A broker that wants TLS, and to know who asks: `--command-config` says both.

use std::path::Path;

use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Options, Secured};

use crate::support::{Outcome, thalweg, thalweg_with_input};
use crate::tls_properties::KEYS;

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

#[test]
fn a_properties_file_says_who_asks() {
    let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let trusted = write(dir.path(), "authority.pem", authority.pem());
    let store = write(dir.path(), "server.pem", &authority.vouch_for("server").pem());
    let settings = [
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.location={}", store.display()),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!(
            "listener.name.sasl_ssl.plain.sasl.jaas.config={MODULE} user_admin=\"top secret\" user_guest=\"guest\";"
        ),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        "super.users=User:admin".to_owned(),
    ];
    let broker = Broker::start(Options::default().protocol("SASL_SSL").settings(&settings));
    let login = |user: &str, password: &str| {
        let text = format!(
            "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={MODULE} username=\"{user}\" password=\"{password}\";\n",
            trusted.display()
        );
        write(dir.path(), &format!("{user}-{}.properties", password.len()), &text)
    };
    let run = |login: &Path, arguments: &[&str]| -> Outcome {
        thalweg(broker.bootstrap(), &[&["--command-config", login.to_str().unwrap()], arguments].concat())
    };
    let (admin, guest, liar) = (login("admin", "top secret"), login("guest", "guest"), login("admin", "secret"));
    run(&admin, &["topic", "create", "orders"]).ok();
    assert!(run(&admin, &["topic", "list"]).ok().contains("orders"));
    assert!(!run(&guest, &["topic", "list"]).ok().contains("orders"), "nobody allowed the guest to see it");
    let refused = run(&guest, &["topic", "create", "more"]);
    assert!(refused.failed().contains("TOPIC_AUTHORIZATION_FAILED"), "{refused}");
    let refused = run(&liar, &["topic", "list"]);
    assert!(refused.failed().contains("`admin` cannot log in: Authentication failed"), "{refused}");
    let refused = thalweg(broker.bootstrap(), &["topic", "list"]);
    assert!(refused.failed().contains("--command-config FILE"), "{refused}");

    run(&admin, &["produce", "orders", "boat"]).ok();
    assert_eq!(run(&admin, &["consume", "orders", "-e"]).ok(), "boat\n");
}

#[test]
fn records_travel_over_tls_with_scram() {
    let secured = Secured::new();
    let broker = Broker::start(Options::default().protocol("SASL_SSL").settings(&secured.settings));
    let login = secured.scram_login(broker.bootstrap());
    let run = |arguments: &[&str], input: &str| {
        thalweg_with_input(broker.bootstrap(), &[&["--command-config", &login], arguments].concat(), input.as_bytes())
    };
    run(&["topic", "create", "orders"], "").ok();
    // Several batches, each larger than the buffers of TLS.
    let lines: String = (0..3000).map(|number| format!("{number:01000}\n")).collect();
    run(&["produce", "orders"], &lines).ok();
    assert!(run(&["consume", "orders", "-e"], "").ok() == lines);
    assert!(run(&["consume", "orders", "-e", "--group", "g"], "").ok() == lines);
    assert_eq!(run(&["consume", "orders", "-e", "--group", "g"], "").ok(), "");

    let wrong_password = run(&["produce", "orders", "x", "-X", "sasl.password=wrong"], "");
    assert!(wrong_password.failed().contains("`alice` cannot log in"), "{wrong_password}");
    let other_authority = format!("ssl.ca.location={KEYS}/certificate.pem");
    let untrusted = run(&["consume", "orders", "-e", "-X", &other_authority], "");
    assert!(untrusted.failed().contains("no TLS with"), "{untrusted}");
}

#[test]
fn an_unsigned_bearer_token_names_the_user() {
    const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";
    const LISTENER: &str = "listener.name.sasl_plaintext.oauthbearer";
    let settings = [
        "sasl.enabled.mechanisms=OAUTHBEARER".to_owned(),
        format!("{LISTENER}.sasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required;"),
        format!(
            "{LISTENER}.sasl.server.callback.handler.class={PACKAGE}.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
        ),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        "super.users=User:admin".to_owned(),
    ];
    let (broker, dir) = (
        Broker::start(Options::default().protocol("SASL_PLAINTEXT").settings(&settings)),
        tempfile::tempdir().unwrap(),
    );
    let common =
        ["security.protocol=sasl_plaintext", "sasl.mechanism=OAUTHBEARER", "enable.sasl.oauthbearer.unsecure.jwt=true"];
    let file = write(dir.path(), "admin", &format!("{}\nsasl.oauthbearer.config=principal=admin", common.join("\n")));
    thalweg(broker.bootstrap(), &["topic", "create", "t", "--command-config", file.to_str().unwrap()]).ok();
    let produce = |config: &str| {
        let config = format!("sasl.oauthbearer.config={config}");
        let common = common.map(|property| ["-X", property]);
        thalweg(broker.bootstrap(), &[&["produce", "t", "v", "-X", &config], common.as_flattened()].concat())
    };
    produce("principal=admin scope=a,b lifeSeconds=600 extension_trace=1").ok();
    assert!(produce("principal=guest").failed().contains("TOPIC_AUTHORIZATION_FAILED"));
    assert!(produce("principal=admin principalClaimName=azp").failed().contains("`admin` cannot log in"));
    assert!(produce("scope=a").failed().contains("principal=NAME"));
}
