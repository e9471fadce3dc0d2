//! TLS and SASL settings, read from client properties in the spelling of Kafka's tools or of librdkafka.

mod bearer;
mod kerberos;
mod login;
mod msk_iam;
mod properties;
mod provider;
pub mod stores;
mod tls;
mod unused;

use std::sync::Arc;

pub use login::{Exchange, Login, Step, Ticket, jaas_option, nonce, renewal_time};
pub use properties::Properties;
pub use unused::Unused;

use crate::Result;

/// The default is plain TCP without authentication.
#[derive(Debug, Clone, Default)]
pub struct Security {
    tls: Option<Arc<rustls::ClientConfig>>,
    login: Option<Login>,
    unused: Vec<Unused>,
}

impl Security {
    /// Also reads the certificate files that the properties name. Properties of other subjects are ignored.
    pub fn read(properties: &Properties) -> Result<Self> {
        let protocol = properties.get(&["security.protocol"]).unwrap_or("PLAINTEXT").to_ascii_uppercase();
        let (has_tls, has_sasl) = match protocol.as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                let hint = "it is PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
                return Err(properties.invalid_with_hint(&format!("security.protocol={protocol} is unknown"), hint));
            }
        };
        let tls = has_tls.then(|| tls::client_config(properties).map(Arc::new)).transpose()?;
        let login = has_sasl.then(|| Login::read(properties)).transpose()?;
        Ok(Self { tls, login, unused: unused::find(properties, &protocol) })
    }

    /// The lines about security that have no effect. A program that has read a user's file must show them.
    pub fn unused(&self) -> &[Unused] {
        &self.unused
    }

    pub const fn tls(&self) -> Option<&Arc<rustls::ClientConfig>> {
        self.tls.as_ref()
    }

    /// The name in the SASL login.
    pub fn user(&self) -> Option<&str> {
        self.login().map(|login| login.user.as_str())
    }

    pub const fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn read(text: &str) -> Result<Security> {
        Security::read(&Properties::parse("client.properties".to_owned(), text)?)
    }

    #[test]
    fn both_spellings_name_the_same_client() {
        let kafka = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
            sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n  username=\"alice\" password=\"a \\\\\"b\";\n";
        let librdkafka =
            "security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\nsasl.username=alice\nsasl.password=a \"b\n";
        let [kafka, librdkafka] = [kafka, librdkafka].map(|text| read(text).unwrap());
        assert!(kafka.login.is_some() && kafka.login == librdkafka.login);
        assert!(kafka.tls.is_none());
        assert_eq!(kafka.login.unwrap().password, "a \"b");
    }

    #[test]
    fn an_override_wins_over_the_other_spelling_in_the_file() {
        let text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.jaas.config=a.B required username=a password=b;";
        let mut properties = Properties::parse("file".to_owned(), text).unwrap();
        properties.set("sasl.mechanisms", "PLAIN");
        properties.set("sasl.password", "c");
        let login = Security::read(&properties).unwrap().login.unwrap();
        assert_eq!([login.user, login.password], ["a", "c"]);
    }

    #[test]
    fn escapes_are_read_as_java_reads_them() {
        let text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=a.B required \\\n  \
            username='\\u00fcber' password=\"\\\\344\\\\tb\";\n";
        let login = read(text).unwrap().login.unwrap();
        assert_eq!([login.user, login.password], ["\u{fc}ber", "\u{e4}\tb"]);
        let failure = read("a=1\nb=\\u00g0").unwrap_err().to_string();
        assert!(failure.starts_with("client.properties:2: "), "{failure}");
    }

    #[test]
    fn what_is_missing_is_named_with_its_file() {
        for (text, named) in [
            ("security.protocol=TLS", "security.protocol=TLS"),
            ("security.protocol=SASL_PLAINTEXT", "sasl.mechanism"),
            ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=NTLM", "NTLM"),
            ("security.protocol=SASL_PLAINTEXT\nsasl.kerberos.keytab=/nowhere", "GSSAPI: cannot read /nowhere"),
            ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN", "sasl.jaas.config"),
            ("security.protocol=SSL\nssl.endpoint.identification.algorithm=htps", "=htps is unknown"),
            ("security.protocol=SSL\nssl.endpoint.identification.algorithm=\"https\"", "expected https or none"),
            ("security.protocol=SSL\nssl.truststore.type=PEN", "=PEN is unknown"),
            ("security.protocol=SSL\nssl.enabled.protocols=TLSv1.2,TLS1.3", "TLS1.3 is unknown"),
            ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url"),
            ("security.protocol=SSL\nssl.truststore.location=/nowhere", "/nowhere"),
            ("security.protocol=SSL\nssl.truststore.certificates=nothing", "ssl.truststore.certificates"),
        ] {
            let failure = read(text).unwrap_err().to_string();
            assert!(failure.starts_with("client.properties: ") && failure.contains(named), "{failure}");
        }
        assert!(read("").unwrap().tls.is_none());
    }
}
