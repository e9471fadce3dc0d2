//! The settings of a SASL_SSL broker, and a SCRAM login for it.

use std::thread;
use std::time::{Duration, Instant};

use thalweg_client::security::{Properties, Security};
use thalweg_client::{Connector, text};
use thalweg_protocol::messages::AlterUserScramCredentialsRequest;
use thalweg_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use thalweg_protocol::scram::Mechanism;

use crate::certificates::{Authority, write};

const PATIENCE: Duration = Duration::from_secs(30);
const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

pub struct Secured {
    pub settings: Vec<String>,
    dir: tempfile::TempDir,
}

impl Secured {
    #[expect(clippy::new_without_default, reason = "it writes files")]
    pub fn new() -> Self {
        let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
        write(dir.path(), "authority.pem", authority.pem());
        let store = write(dir.path(), "server.pem", &authority.vouch_for("server").pem());
        let settings = vec![
            "ssl.keystore.type=PEM".to_owned(),
            format!("ssl.keystore.location={}", store.display()),
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512".to_owned(),
            format!("listener.name.sasl_ssl.plain.sasl.jaas.config={MODULE} user_admin=\"secret\";"),
            "group.initial.rebalance.delay.ms=0".to_owned(),
            // With one core, a login that works once works on every connection.
            "thalweg.cores=1".to_owned(),
        ];
        Self { settings, dir }
    }

    /// Creates the SCRAM user `alice` and returns the path of her properties file.
    pub fn scram_login(&self, bootstrap: &str) -> String {
        let open = |file: &str| {
            let security = Security::read(&Properties::load(file.as_ref())?)?;
            Connector::new("test", security).open(bootstrap, PATIENCE)
        };
        let alice = ScramCredentialUpsertion::default()
            .with_name(text("alice"))
            .with_mechanism(2)
            .with_iterations(4096)
            .with_salt("salt".into())
            .with_salted_password(Mechanism::Sha512.salted_password(b"secret", b"salt", 4096).into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![alice]);
        assert_eq!(open(&self.login("admin", "PLAIN")).unwrap().call(&request).unwrap().results[0].error_code, 0);
        let (login, deadline) = (self.login("alice", "SCRAM-SHA-512"), Instant::now() + PATIENCE);
        while let Err(error) = open(&login) {
            assert!(Instant::now() < deadline, "{error}");
            thread::sleep(Duration::from_millis(20));
        }
        login
    }

    fn login(&self, user: &str, mechanism: &str) -> String {
        let properties = format!(
            "security.protocol=SASL_SSL\nssl.ca.location={}\nsasl.mechanism={mechanism}\n\
             sasl.username={user}\nsasl.password=secret\n",
            self.dir.path().join("authority.pem").display()
        );
        write(self.dir.path(), user, &properties).display().to_string()
    }
}
