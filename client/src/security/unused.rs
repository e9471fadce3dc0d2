//! Names the lines about security that have no effect.
//!
//! There is no list of known properties. A line is named unless a reader has asked [`Properties`] for it.

use std::fmt;

use thalweg_protocol::jaas::Entry;

use super::properties::{JAAS, Properties};

/// A key with one of these words is about security, also if it is misspelt or has a prefix such as `consumer.`.
const SECURITY_WORDS: [&str; 6] = ["security", "sasl", "ssl", "tls", "https", "oauth"];
/// The registry's client reads these.
const REGISTRY_PREFIX: &str = "schema.registry.";
/// The login modules whose work this client does, without their packages.
const MODULES: [&str; 5] =
    ["PlainLoginModule", "ScramLoginModule", "OAuthBearerLoginModule", "Krb5LoginModule", "IAMLoginModule"];

/// A line, or a part of `sasl.jaas.config`, that has no effect. It holds no value, which could be a password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Unused {
    Property(String),
    /// A property of TLS or SASL, while `security.protocol` turns that off.
    OutsideProtocol {
        key: String,
        protocol: String,
    },
    ModuleOption(String),
    ModuleClass(String),
    /// A second login module, or words that are no option.
    ModuleText,
}

impl fmt::Display for Unused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Property(key) => write!(f, "{key} has no effect"),
            Self::OutsideProtocol { key, protocol } => {
                write!(f, "{key} has no effect, because security.protocol is {protocol}")
            }
            Self::ModuleOption(option) => write!(f, "the option {option} in {JAAS} has no effect"),
            Self::ModuleClass(class) => write!(f, "the class {class} in {JAAS} has no effect: only its options count"),
            Self::ModuleText => write!(f, "a part of {JAAS} has no effect: expected CLASS required OPTION=VALUE ...;"),
        }
    }
}

/// Must follow all readers. `protocol` is in capitals.
pub(super) fn find(properties: &Properties, protocol: &str) -> Vec<Unused> {
    let has_sasl = protocol.starts_with("SASL_");
    let has_tls = protocol.ends_with("SSL");

    let mut unused = Vec::new();
    if has_sasl && let Some(jaas) = properties.get(&[JAAS]) {
        unused.extend(in_module(properties, jaas));
    }

    for key in properties.unused_keys().into_iter().filter(|key| is_about_security(key)) {
        let key = key.to_owned();
        if (key.starts_with("sasl.") && !has_sasl) || (key.starts_with("ssl.") && !has_tls) {
            unused.push(Unused::OutsideProtocol { key, protocol: protocol.to_owned() });
        } else {
            unused.push(Unused::Property(key));
        }
    }
    unused
}

fn in_module(properties: &Properties, jaas: &str) -> Vec<Unused> {
    let mut unused = Vec::new();

    // The last semicolon may be missing.
    if Entry::parse(jaas).is_err() && Entry::parse(&format!("{jaas};")).is_err() {
        unused.push(Unused::ModuleText);
    }

    let class = properties.module().class;
    let is_known = class.rsplit('.').next().is_some_and(|name| MODULES.contains(&name));
    if !class.is_empty() && !is_known {
        unused.push(Unused::ModuleClass(class));
    }

    unused.extend(properties.unused_options().into_iter().map(Unused::ModuleOption));
    unused
}

fn is_about_security(key: &str) -> bool {
    let is_security_word = |word: &str| SECURITY_WORDS.iter().any(|known| known.eq_ignore_ascii_case(word));
    !key.starts_with(REGISTRY_PREFIX) && key.split(['.', '_', '-']).any(is_security_word)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::security::Security;

    const PLAIN: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";
    const ALICE: &str = "sasl.jaas.config=a.PlainLoginModule required username=alice password=sesame";
    const PROVIDER: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
        sasl.oauthbearer.token.endpoint.url=http://127.0.0.1:1/token\n\
        sasl.jaas.config=a.OAuthBearerLoginModule required clientId=a clientSecret=sesame";

    fn named(text: &str, overrides: &[(&str, &str)]) -> Vec<String> {
        let mut properties = Properties::parse("file".to_owned(), text).unwrap();
        overrides.iter().for_each(|(key, value)| properties.set(key, value));
        Security::read(&properties).unwrap().unused().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn lines_that_are_used_are_not_named() {
        let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
        for text in [
            "acks=all\nschema.registry.ssl.truststore.type=PEM\nsecurity.protocol=PLAINTEXT".to_owned(),
            format!("{PLAIN}{ALICE}"),
            format!("{PLAIN}{ALICE};\nsasl.mechanisms=PLAIN\nsasl.username=alice\nsasl.password=sesame"),
            format!("{PROVIDER} scope=s extension_a=b;\nsasl.login.callback.handler.class={handler}"),
            format!("{PROVIDER};\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.header.urlencode=false"),
        ] {
            assert_eq!(named(&text, &[]), [""; 0], "{text}");
        }

        let overrides = [("sasl.mechanisms", "SCRAM-SHA-256"), ("sasl.password", "other")];
        assert_eq!(named(&format!("{PLAIN}{ALICE};"), &overrides), [""; 0]);
    }

    #[test]
    fn every_other_line_about_security_is_named_without_its_value() {
        for (text, expected) in [
            ("sasl.password=sesame".to_owned(), "sasl.password has no effect, because security.protocol is PLAINTEXT"),
            (format!("{PLAIN}{ALICE};\nssl.ca.location=probe"), "ssl.ca.location has no effect, because"),
            ("security.protocl=SSL".to_owned(), "security.protocl has no effect"),
            ("SECURITY_PROTOCOL=SSL".to_owned(), "SECURITY_PROTOCOL has no effect"),
            ("consumer.security.protocol=SSL".to_owned(), "consumer.security.protocol has no effect"),
            (format!("{PLAIN}{ALICE};\nsasl.not.invented=yet"), "sasl.not.invented has no effect"),
            (format!("{PLAIN}{ALICE};\nsasl.username=bob"), "sasl.username has no effect"),
            (format!("{PLAIN}{ALICE};\nsasl.mechanisms=GSSAPI"), "sasl.mechanisms has no effect"),
            (format!("{PLAIN}{ALICE} authorizationId=bob;"), "the option authorizationId in"),
            (format!("{PLAIN}{ALICE} tokenauth=true;"), "the option tokenauth in"),
            (format!("{PLAIN}{ALICE} sesame;"), "a part of sasl.jaas.config"),
            (format!("{PLAIN}{ALICE}; b.Other required;"), "a part of sasl.jaas.config"),
            (format!("{PLAIN}sasl.jaas.config=a.Vault required username=a password=b;"), "the class a.Vault in"),
            (format!("{PROVIDER};\nsasl.login.callback.handler.class=a.B"), "sasl.login.callback.handler.class has"),
            (format!("{PROVIDER};\nhttps.ca.location=probe"), "https.ca.location has no effect"),
            (format!("{PROVIDER} audience=kafka;"), "the option audience in"),
        ] {
            let named = named(&text, &[]);
            assert!(matches!(named.as_slice(), [one] if one.starts_with(expected)), "{text}: {named:?}");
            assert!(!named.concat().contains("sesame"), "{named:?}");
        }
    }
}
