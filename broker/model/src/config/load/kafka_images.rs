//! The work of the start scripts in Kafka's images, beyond translating names.

use thalweg_protocol::{java_text, unicode};

use super::environment::BITNAMI_PREFIX;
use super::settings::{ADVERTISED, LISTENERS};
use super::{Environment, Setting, Settings, jaas_file, read_as};
use crate::security::acl::Authorizer;

const ZOOKEEPER_AUTHORIZERS: [&str; 2] =
    ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

const SECRETS: &str = "/etc/kafka/secrets";
/// Variables that name a file in `SECRETS`, and the keys that get its path.
const STORES: [(&str, &str); 2] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
];
/// Variables that name a file in `SECRETS`, and the keys that get its text.
const PASSWORDS: [(&str, &str); 3] = [
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];

const BITNAMI_USERS: &str = "KAFKA_CLIENT_USERS";
const BITNAMI_PASSWORDS: &str = "KAFKA_CLIENT_PASSWORDS";
const BITNAMI_CLIENT_AUTH: &str = "KAFKA_TLS_CLIENT_AUTH";

/// Whether this module gives the variable its meaning.
pub(super) fn reads(name: &str) -> bool {
    STORES.iter().chain(&PASSWORDS).any(|(variable, _)| *variable == name)
        || [BITNAMI_USERS, BITNAMI_PASSWORDS, BITNAMI_CLIENT_AUTH].contains(&name)
}

pub(super) fn translate(environment: &Environment, settings: &mut Settings) {
    derive_listeners(settings);
    rename_authorizer(settings);
    add_tls(environment, settings);
    add_jaas_file(environment, settings);
    add_bitnami_users(environment, settings);
}

/// Confluent's image binds each advertised port on all addresses. Bitnami's keeps port 9092.
fn derive_listeners(settings: &mut Settings) {
    let Some(advertised) = settings.variable(ADVERTISED) else { return };
    let listeners = settings.listeners(ADVERTISED);
    if listeners.is_empty() || advertised.origin.to_string().starts_with(BITNAMI_PREFIX) {
        return;
    }
    let bound: Vec<_> = listeners.iter().map(|one| format!("{}://0.0.0.0:{}", one.name, one.address.port)).collect();
    settings.set_if_absent(advertised.derive(LISTENERS, bound.join(",")));
}

/// The authorizers of ZooKeeper's time judge by the same rules.
fn rename_authorizer(settings: &mut Settings) {
    if let Some(class) = settings.variable("authorizer.class.name")
        && ZOOKEEPER_AUTHORIZERS.contains(&class.value.trim())
    {
        settings.set(class.derive(&class.key, Authorizer::CLASS));
    }
}

fn add_tls(environment: &Environment, settings: &mut Settings) {
    let Some(secrets) = environment.path(SECRETS) else { return };
    for (name, key) in STORES {
        if let Some(file) = environment.get(name) {
            settings.set_over_file(file.derive(key, secrets.join(&file.value).to_string_lossy()));
        }
    }
    for (name, key) in PASSWORDS {
        let Some(file) = environment.get(name) else { continue };
        match read_as(&secrets.join(&file.value), unicode::decode) {
            Ok(password) => settings.set_over_file(file.derive(key, password.trim_end())),
            Err(error) => settings.refuse(&file, error.to_string()),
        }
    }
    if let Some(demand) = environment.get(BITNAMI_CLIENT_AUTH) {
        settings.set_over_file(demand.derive("ssl.client.auth", &demand.value));
    }
}

/// The JVM's JAAS file. As in Kafka, a listener's own section wins over the general one.
fn add_jaas_file(environment: &Environment, settings: &mut Settings) {
    let listeners = sasl_listeners(settings);
    let Some(options) = environment.get("KAFKA_OPTS") else { return };
    let mut words = options.value.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
    let named = words.find_map(|word| word.strip_prefix("-Djava.security.auth.login.config="));
    let Some(path) = named.and_then(|path| environment.path(path)) else { return };
    if listeners.is_empty() {
        return;
    }
    let text = match read_as(&path, java_text::decode_source) {
        Ok(text) => text,
        Err(error) => return settings.refuse(&options, error.to_string()),
    };

    for listener in listeners {
        let mut modules = jaas_file::modules(&text, &format!("{listener}.KafkaServer"));
        if modules.is_empty() {
            modules = jaas_file::modules(&text, "KafkaServer");
        }
        for module in modules {
            // As in Kafka, a setting beats the JAAS file.
            if let Some(setting) = module_setting(&options, &listener, &module) {
                settings.set_if_absent(setting);
            }
        }
    }
}

fn add_bitnami_users(environment: &Environment, settings: &mut Settings) {
    let Some(users) = environment.get(BITNAMI_USERS) else { return };
    let listeners = sasl_listeners(settings);
    if listeners.is_empty() {
        return settings.warnings.push(users.warn("has no effect: no listener for clients has SASL".to_owned()));
    }
    let names = bitnami_list(&users.value);
    let passwords = environment.get(BITNAMI_PASSWORDS).map(|list| bitnami_list(&list.value)).unwrap_or_default();
    if names.len() != passwords.len() {
        return settings.refuse(&users, format!("{BITNAMI_PASSWORDS} must have one password for each user"));
    }

    let options: Vec<_> =
        names.iter().zip(&passwords).map(|(name, password)| format!("\"user_{name}\"=\"{password}\"")).collect();
    let module = format!("org.apache.kafka.common.security.plain.PlainLoginModule required {};", options.join(" "));
    for setting in listeners.iter().filter_map(|listener| module_setting(&users, listener, &module)) {
        settings.set_over_file(setting);
    }
    settings.set_if_absent(users.derive("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"));
    settings.warnings.push(users.warn("gives only logins with PLAIN: `thalweg user create` adds SCRAM".to_owned()));
}

/// The elements are escaped for a quoted JAAS value.
fn bitnami_list(text: &str) -> Vec<String> {
    let elements = text.split([',', ';', ' ']).filter(|element| !element.is_empty());
    elements.map(|element| element.replace('\\', "\\\\").replace('"', "\\\"")).collect()
}

fn module_setting(cause: &Setting, listener: &str, module: &str) -> Option<Setting> {
    let class = module.split_whitespace().next().unwrap_or_default();
    let mechanism = match class.rsplit('.').next() {
        Some("PlainLoginModule") => "plain",
        Some("Krb5LoginModule") => "gssapi",
        Some("OAuthBearerLoginModule") => "oauthbearer",
        // SCRAM's module has only the login between Kafka's brokers.
        _ => return None,
    };
    Some(cause.derive(&format!("listener.name.{listener}.{mechanism}.sasl.jaas.config"), module))
}

/// Their names in lower case.
fn sasl_listeners(settings: &Settings) -> Vec<String> {
    let with_sasl = settings.client_listeners().into_iter().filter(|listener| listener.protocol.has_sasl());
    with_sasl.map(|listener| listener.name.to_ascii_lowercase()).collect()
}
