//! TLS, logins, rights and the audit log.

use std::path::PathBuf;

use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{StartError, free_ports};

use super::*;
use crate::provider::{ISSUER, Provider, Signer, claims};

const CURL: Need = Need::tool(&["curl", "--version"], "curl");
const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"a:b\";";

/// A broker whose registry shares the listener `OUTSIDE`. Operators use the plain listener.
struct Secured {
    broker: Broker,
    authority: Authority,
    dir: tempfile::TempDir,
}

impl Secured {
    fn start(protocol: &str, settings: &[&str]) -> Self {
        let (authority, dir, [port]) = (Authority::new("authority"), tempfile::tempdir().unwrap(), free_ports());
        let broker = Broker::prepare(options());
        let mut secured = Self { broker, authority, dir };
        let (key_store, trusted) =
            (secured.file("server.pem", &secured.authority.vouch_for("server").pem()), secured.trusted());
        let options = options()
            .property("listeners", format!("PLAINTEXT://{},OUTSIDE://127.0.0.1:{port}", secured.broker.bootstrap()))
            .property("listener.security.protocol.map", format!("PLAINTEXT:PLAINTEXT,OUTSIDE:{protocol}"))
            .property("ssl.keystore.location", key_store.display())
            .property("ssl.truststore.location", trusted.display())
            .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .settings(&["ssl.keystore.type=PEM", "ssl.truststore.type=PEM", "super.users=User:admin;User:ANONYMOUS"])
            .settings(settings);
        *secured.broker.options_mut() = options.clone();
        let unnamed = secured.broker.try_restart();
        assert!(
            matches!(&unnamed, Err(StartError::Exited { log, .. }) if log.contains("security.listener")),
            "{unnamed:?}"
        );
        *secured.broker.options_mut() = options.property("thalweg.registry.security.listener", "outside");
        secured.broker.restart();
        secured
    }

    fn file(&self, name: &str, text: &str) -> PathBuf {
        write(self.dir.path(), name, text)
    }

    fn trusted(&self) -> PathBuf {
        self.file("trusted.pem", self.authority.pem())
    }

    fn operate(&self, line: &str) -> String {
        operate(self.broker.bootstrap(), line)
    }

    /// `login` is curl's options. Null if there was no response.
    fn ask(&self, login: &[&str], line: &str, body: Value) -> Value {
        let (method, target) = line.split_once(' ').unwrap();
        let mut curl = Command::new("curl");
        curl.args(["-s", "--noproxy", "*", "-m", "60", "-X", method, "--cacert"]).arg(self.trusted()).args(login);
        if !body.is_null() {
            curl.args(["-H", "Content-Type: application/json", "-d", &body.to_string()]);
        }
        let output = curl.arg(format!("https://{}{target}", self.broker.registry())).output().unwrap();
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// 0 for success.
    fn code(&self, login: &[&str], line: &str, body: Value) -> i64 {
        let answer = self.ask(login, line, body);
        assert!(!answer.is_null(), "{line}: {}", self.broker.log_tail());
        answer["error_code"].as_i64().unwrap_or(0)
    }
}

#[test]
fn users_have_the_rights_of_their_topics() {
    if !have("registry", &[CURL]) {
        return;
    }
    let jaas = format!("listener.name.outside.plain.sasl.jaas.config={USERS}");
    let it = Secured::start("SASL_SSL", &["sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512", &jaas]);
    let set_password = |user: &str, password| {
        it.operate(&format!("user create {user} --password-file {}", it.file("password", password).display()));
    };
    ["writer", "reader"].into_iter().for_each(|user| set_password(user, "secret"));
    it.operate("acl grant writer --topic orders --produce");
    it.operate("acl grant reader --topic orders --group g --consume");
    let (admin, writer, reader) = (&["-u", "admin:a:b"], &["-u", "writer:secret"], &["-u", "reader:secret"]);
    for stranger in
        [&[][..], &["-u", "writer:wrong"], &["-u", "nobody:secret"], &["-u", "admin:"], &["--oauth2-bearer", "x"]]
    {
        assert_eq!(it.code(stranger, "GET /subjects", Value::Null), 40101, "{stranger:?}");
    }

    assert_eq!(it.ask(admin, "POST /subjects/common/versions", record("Common", ""))["id"], 1);
    assert_eq!(it.ask(admin, "POST /subjects/salaries-value/versions", record("Salary", ""))["id"], 2);
    let outer = json!({ "type": "record", "name": "Order", "fields": [{ "name": "c", "type": "Common" }] }).to_string();
    let order = json!({ "schema": outer, "references": [{ "name": "Common", "subject": "common", "version": 1 }] });
    assert_eq!(
        it.code(writer, "POST /subjects/orders-value/versions", order.clone()),
        40301,
        "it may not see `common`"
    );
    assert_eq!(it.ask(admin, "POST /subjects/orders-value/versions", order.clone())["id"], 3);
    let level = || json!({ "compatibility": "NONE" });
    for (user, line, body, expected) in [
        (writer, "POST /subjects/orders-value/versions", order.clone(), 0),
        (writer, "POST /subjects/orders-key/versions", record("Key", ""), 0),
        (writer, "POST /subjects/salaries-value/versions", record("Salary", "mine"), 40301),
        (writer, "PUT /config/orders-value", level(), 40301),
        (writer, "PUT /config", level(), 40301),
        (writer, "DELETE /subjects/orders-key", Value::Null, 40301),
        (reader, "POST /subjects/orders-key/versions", record("Key", "mine"), 40301),
        (reader, "POST /subjects/orders-value", order, 0),
        (reader, "GET /schemas/ids/3", Value::Null, 0),
        (reader, "GET /subjects/common/versions/1", Value::Null, 0),
        (writer, "POST /subjects/common", record("Common", ""), 0),
        (writer, "POST /subjects/common/versions", record("Common", ""), 0),
        (writer, "POST /subjects/common", record("Common", "mine"), 40301),
        (writer, "POST /subjects/common/versions", record("Common", "mine"), 40301),
        (writer, "POST /subjects/salaries-value", record("Salary", ""), 40301),
        (reader, "GET /config", Value::Null, 0),
        (reader, "GET /schemas/ids/2", Value::Null, 40301),
        (reader, "GET /subjects/salaries-value/versions/1", Value::Null, 40301),
        (reader, "GET /subjects/absent/versions/1", Value::Null, 40301),
    ] {
        assert_eq!(it.code(user, line, body), expected, "{user:?} {line}");
    }
    assert_eq!(it.ask(reader, "GET /subjects", Value::Null), json!(["orders-key", "orders-value"]));
    assert!(!it.ask(reader, "GET /schemas", Value::Null).to_string().contains("Salary"));
    it.operate("acl grant writer --topic orders --operation alter-configs");
    assert_eq!(it.code(writer, "PUT /config/orders-value", level()), 0);
    assert_eq!(it.code(writer, "PUT /config/orders-key", json!({ "alias": "salaries-value" })), 40301);
    assert_eq!(it.code(writer, "PUT /mode/orders-value?force=true", json!({ "mode": "IMPORT" })), 40301);

    it.code(admin, "PUT /config/merger-value", json!({ "alias": "orders-value" }));
    let aliases = |user| it.ask(user, "GET /schemas?aliases=true", Value::Null).to_string().contains("merger");
    assert_eq!((aliases(admin), aliases(reader)), (true, false));

    let batch = |change: Value| {
        let resource =
            json!({ "resourceName": "pay", "resourceNamespace": "n", "resourceId": "pay", "associations": [change] });
        json!({ "requests": [resource] })
    };
    let mutate = |user, change| it.ask(user, "POST /associations:batchMutate", batch(change)).to_string();
    assert!(
        mutate(admin, json!({ "opType": "CREATE", "subject": "salaries-value", "lifecycle": "WEAK" }))
            .contains("salaries")
    );
    let idle = || json!({ "opType": "DELETE", "associationType": "key" });
    assert!(mutate(admin, idle()).contains("salaries"));
    assert!(!mutate(reader, idle()).contains("salaries"));

    it.code(admin, "PUT /config/orders-key", json!({ "alias": "salaries-value" }));
    let denial = it.ask(reader, "GET /subjects/orders-key/versions", Value::Null);
    assert_eq!(denial["error_code"], 40301);
    assert!(!denial.to_string().contains("salaries"), "{denial}");
    let config = |user| it.ask(user, "GET /config/orders-key", Value::Null).to_string();
    assert_eq!((config(admin).contains("salaries"), config(reader).contains("salaries")), (true, false));

    let associate = |user, topic: &str, subject: &str| {
        let change = json!({ "associationType": "key", "subject": subject, "lifecycle": "WEAK" });
        let body = json!({ "resourceName": topic, "resourceNamespace": "n", "associations": [change] });
        it.ask(user, &format!("PUT /associations/resources/id-of-{topic}"), body).to_string()
    };
    assert!(associate(admin, "merger", "orders-value").contains("merger"));
    for line in ["GET /associations/subjects/orders-value", "GET /schemas?resourceType=topic"] {
        let names_it = |user| it.ask(user, line, Value::Null).to_string().contains("merger");
        assert_eq!((names_it(admin), names_it(reader)), (true, false), "{line}");
    }
    it.operate("acl grant writer --topic merger --operation alter-configs");
    assert_eq!(it.code(reader, "DELETE /associations/resources/id-of-merger", Value::Null), 40410);
    assert_eq!(it.ask(writer, "DELETE /associations/resources/id-of-merger", Value::Null), Value::Null);
    assert_eq!(it.ask(admin, "GET /associations/resources/id-of-merger", Value::Null), json!([]));
    assert_eq!(it.code(writer, "PUT /config/orders-key", json!({ "alias": "salaries-value" })), 40301);
    assert_eq!(it.code(writer, "PUT /config/orders-key", level()), 0);
    assert!(associate(admin, "orders", "salaries-value").contains("salaries"));
    let refusal = associate(writer, "orders", "orders-value");
    assert!(refusal.contains("40301") && !refusal.contains("salaries"), "{refusal}");

    it.operate("acl grant writer --topic salaries --operation alter-configs");
    let stored = it.ask(admin, "GET /subjects/salaries-value/versions/1", Value::Null);
    let change =
        json!({ "subject": "salaries-value", "lifecycle": "STRONG", "schema": { "schema": stored["schema"] } });
    let guess = json!({ "resourceName": "salaries", "resourceNamespace": "n", "associations": [change] });
    let denial = it.ask(writer, "PUT /associations/resources/id-of-salaries", guess);
    assert!(denial["message"].as_str().unwrap().contains("Describe"), "{denial}");

    it.operate("acl grant writer --topic salaries --operation write");
    it.operate("acl deny writer --topic salaries --operation describe");
    assert_eq!(it.code(writer, "POST /subjects/salaries-value/versions", json!({})), 40301);

    it.operate("user delete reader");
    assert_eq!(it.code(reader, "GET /config", Value::Null), 40101);
    let expected = [
        ["schema.register", "orders-key", "User:writer"],
        ["schema.set_config", "orders-value", "User:writer"],
        ["access.deny", "salaries", "User:reader"],
        ["login.http", "nobody", "SASL_AUTHENTICATION_FAILED"],
    ];
    soon(|| {
        let log = ["--topic orders", "--failed"].map(|filter| it.operate(&format!("audit {filter}"))).concat();
        expected.iter().all(|words| log.lines().any(|line| words.iter().all(|word| line.contains(word)))).then_some(())
    });
}

#[test]
fn a_bearer_token_or_a_certificate_names_the_user() {
    if !have("registry", &[CURL]) {
        return;
    }
    let provider = Provider::start(Signer::new("first"));
    let own = "listener.name.outside.oauthbearer.sasl";
    let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
    let settings = [
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.oauthbearer.expected.audience=kafka",
        &format!("sasl.oauthbearer.expected.issuer={ISSUER}"),
        &format!("{own}.server.callback.handler.class={handler}"),
        &format!("{own}.oauthbearer.jwks.endpoint.url={}", provider.url("/keys")),
    ];
    let it = Secured::start("SASL_SSL", &settings);
    let with_token =
        |token: String| it.code(&["--oauth2-bearer", &token], "POST /subjects/s/versions", record("R", ""));
    soon(|| (with_token(provider.sign(&claims("admin"))) == 0).then_some(()));
    assert_eq!(with_token(provider.sign(&claims("alice"))), 40301);
    assert_eq!(with_token(Signer::new("first").sign(&claims("admin"))), 40101);

    let it =
        Secured::start("SSL", &["ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^.*CN=([a-z]*).*$/$1/"]);
    let with_certificate = |user: &str| {
        let file = it.file(user, &it.authority.vouch_for(user).pem());
        it.code(&["--cert", file.to_str().unwrap()], "POST /subjects/s/versions", record("R", ""))
    };
    assert_eq!([with_certificate("admin"), with_certificate("alice")], [0, 40301]);
    assert_eq!(it.ask(&[], "GET /subjects", Value::Null), Value::Null);
}

#[test]
fn guesses_are_braked_and_an_outdated_password_locks_nobody_out() {
    if !have("registry", &[CURL]) {
        return;
    }
    let jaas = format!("listener.name.outside.plain.sasl.jaas.config={USERS}");
    let it = Secured::start("SASL_SSL", &["sasl.enabled.mechanisms=PLAIN", &jaas]);
    let code = |password: &str| it.code(&["-u", &format!("admin:{password}")], "GET /subjects", Value::Null);
    assert!((0..30).any(|_| code("outdated") == 429));
    assert_eq!(code("a:b"), 0);

    assert!((0..30).any(|guess| code(&guess.to_string()) == 429));
    it.operate("topic create ends-the-cache-of-logins");
    assert_eq!(code("a:b"), 0);
}
